//! The sequential specification of one key, against which histories are checked.

use std::fmt;

use crate::history::{Action, ObservedResponse, Operation, Outcome, Phase};

/// The state of a key that clients can observe.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(super) struct KeyModel {
    phase: Phase,
    latest: u32,
    /// The disabled key versions, sorted and without duplicates.
    disabled_versions: Vec<u32>,
}

impl KeyModel {
    pub(super) const ABSENT: Self =
        Self { phase: Phase::Absent, latest: 0, disabled_versions: Vec::new() };

    /// Returns every state that the key can have after `action` with this outcome, or none if the
    /// outcome is impossible. `None` means that the action took effect but its response is unknown.
    ///
    /// Where the API reference is silent, the model follows the server: enable and disable are
    /// idempotent, only an enabled key rotates, and cancelling a destruction leaves the key
    /// disabled.
    pub(super) fn step(&self, action: Action, outcome: Option<&Outcome>) -> Vec<Self> {
        use Phase::{Absent, Destroyed, DestructionScheduled, Disabled, Enabled};
        let response = match outcome {
            None => None,
            Some(Outcome::Ok(response)) => Some(response),
            Some(Outcome::Refused(code)) => {
                return if self.may_reject(action, code) { vec![self.clone()] } else { Vec::new() };
            }
            Some(Outcome::Unknown) => unreachable!("unknown outcomes are passed as None"),
        };
        let mut after = Vec::new();
        match action {
            Action::Create if self.phase == Absent => {
                after.push(Self { phase: Enabled, latest: 1, ..self.clone() });
            }
            Action::Rotate if self.phase == Enabled => {
                after.push(Self { latest: self.latest + 1, ..self.clone() });
            }
            Action::Enable if matches!(self.phase, Enabled | Disabled) => {
                after.push(Self { phase: Enabled, ..self.clone() });
            }
            Action::Disable if matches!(self.phase, Enabled | Disabled) => {
                after.push(Self { phase: Disabled, ..self.clone() });
            }
            Action::ScheduleDestruction if matches!(self.phase, Enabled | Disabled) => {
                after.push(Self { phase: DestructionScheduled, ..self.clone() });
            }
            Action::CancelDestruction if self.phase == DestructionScheduled => {
                after.push(Self { phase: Disabled, ..self.clone() });
            }
            Action::EnableVersion(version) if self.has_version(version) && self.is_live() => {
                let mut key = self.clone();
                key.disabled_versions.retain(|disabled| *disabled != version);
                after.push(key);
            }
            Action::DisableVersion(version) if self.has_version(version) && self.is_live() => {
                let mut key = self.clone();
                if let Err(index) = key.disabled_versions.binary_search(&version) {
                    key.disabled_versions.insert(index, version);
                }
                after.push(key);
            }
            Action::Encrypt => {
                let used = ObservedResponse::Used { version: self.latest };
                if self.permits(self.latest) && response == Some(&used) {
                    return vec![self.clone()];
                }
            }
            Action::Decrypt(version) => {
                if self.permits(version) && response == Some(&ObservedResponse::Used { version }) {
                    return vec![self.clone()];
                }
            }
            Action::Describe if self.phase == DestructionScheduled => {
                // The server destroys a key by itself once its scheduled time arrives, so a read
                // may find the key either still scheduled or already destroyed.
                after.push(self.clone());
                after.push(Self { phase: Destroyed, ..self.clone() });
            }
            Action::Describe if self.phase != Absent => after.push(self.clone()),
            Action::Create
            | Action::Rotate
            | Action::Enable
            | Action::Disable
            | Action::ScheduleDestruction
            | Action::CancelDestruction
            | Action::EnableVersion(_)
            | Action::DisableVersion(_)
            | Action::RevokeToken
            | Action::RevokeBinding
            | Action::Describe => {}
        }
        after.retain(|key| match response {
            None | Some(ObservedResponse::Done) => true,
            Some(ObservedResponse::Key { phase, primary }) => {
                key.phase == *phase && key.latest == *primary
            }
            Some(ObservedResponse::Used { .. } | ObservedResponse::Wrong(_)) => false,
        });
        after
    }

    /// Whether the operation can have its recorded outcome in this state.
    pub(super) fn explains(&self, operation: &Operation) -> bool {
        operation.outcome == Outcome::Unknown
            || !self.step(operation.action, Some(&operation.outcome)).is_empty()
    }

    /// Whether `action` may fail with error `code` in this state.
    fn may_reject(&self, action: Action, code: &str) -> bool {
        use Phase::{Absent, DestructionScheduled, Enabled};
        match (code, action) {
            ("already_exists", Action::Create) => self.phase != Absent,
            ("not_found", Action::EnableVersion(version) | Action::DisableVersion(version)) => {
                !self.has_version(version)
            }
            ("not_found" | "wrong_state", Action::Create) | ("wrong_state", Action::Describe) => {
                false
            }
            ("not_found", _) => self.phase == Absent,
            ("wrong_state", Action::Encrypt) => self.exists() && !self.permits(self.latest),
            ("wrong_state", Action::Decrypt(version)) => self.exists() && !self.permits(version),
            ("wrong_state", Action::Rotate) => self.exists() && self.phase != Enabled,
            ("wrong_state", Action::CancelDestruction) => {
                self.exists() && self.phase != DestructionScheduled
            }
            ("wrong_state", _) => self.exists() && !self.is_live(),
            // No key state explains any other error, such as a failure to decrypt a valid
            // ciphertext. Transient errors such as `no_leader` are filtered out before this check.
            _ => false,
        }
    }

    fn exists(&self) -> bool {
        self.phase != Phase::Absent
    }

    /// Whether the key exists and is neither destroyed nor scheduled for destruction.
    fn is_live(&self) -> bool {
        matches!(self.phase, Phase::Enabled | Phase::Disabled)
    }

    fn has_version(&self, version: u32) -> bool {
        self.exists() && (1..=self.latest).contains(&version)
    }

    fn permits(&self, version: u32) -> bool {
        self.phase == Phase::Enabled
            && self.has_version(version)
            && !self.disabled_versions.contains(&version)
    }
}

impl fmt::Display for KeyModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phase = match self.phase {
            Phase::Absent => return f.write_str("absent"),
            Phase::Enabled => "enabled",
            Phase::Disabled => "disabled",
            Phase::DestructionScheduled => "scheduled for destruction",
            Phase::Destroyed => "destroyed",
        };
        write!(f, "{phase} (primary v{}", self.latest)?;
        for version in &self.disabled_versions {
            write!(f, ", v{version} disabled")?;
        }
        f.write_str(")")
    }
}
