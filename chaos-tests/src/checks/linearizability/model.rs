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

    /// Returns the key's state after the operation, or `None` if its outcome is impossible in this
    /// state. An operation with an unknown outcome is taken to have succeeded.
    pub(super) fn step(&self, Operation { action, outcome, .. }: &Operation) -> Option<Self> {
        match outcome {
            Outcome::Ok(response) => {
                self.apply(*action).filter(|after| after.response_to(*action) == *response)
            }
            Outcome::Refused(code) => self.may_reject(*action, code).then(|| self.clone()),
            Outcome::Unknown => self.apply(*action),
        }
    }

    /// Whether the operation can have its recorded outcome in this state.
    pub(super) fn explains(&self, operation: &Operation) -> bool {
        operation.outcome == Outcome::Unknown || self.step(operation).is_some()
    }

    /// Returns the key's state after `action`, or `None` if the action cannot succeed.
    ///
    /// No action destroys the key. The server must wait 24 hours before it does so, even if one
    /// node's clock jumps, and a run is shorter than that.
    fn apply(&self, action: Action) -> Option<Self> {
        use Phase::{DestructionScheduled, Disabled, Enabled};
        let (allowed, phase) = match action {
            Action::Create => (!self.exists(), Enabled),
            Action::Rotate => (self.phase == Enabled, Enabled),
            Action::Enable => (self.is_live(), Enabled),
            Action::Disable => (self.is_live(), Disabled),
            Action::ScheduleDestruction => (self.is_live(), DestructionScheduled),
            Action::CancelDestruction => (self.phase == DestructionScheduled, Disabled),
            Action::EnableVersion(version) | Action::DisableVersion(version) => {
                (self.is_live() && self.has_version(version), self.phase)
            }
            Action::Encrypt => (self.permits(self.latest), self.phase),
            Action::Decrypt(version) => (self.permits(version), self.phase),
            Action::Describe => (self.exists(), self.phase),
            Action::RevokeToken | Action::RevokeBinding => return None,
        };
        let mut key = allowed.then(|| Self { phase, ..self.clone() })?;
        if let Action::Create | Action::Rotate = action {
            key.latest += 1;
        } else if let Action::EnableVersion(version) = action {
            key.disabled_versions.retain(|disabled| *disabled != version);
        } else if let Action::DisableVersion(version) = action
            && let Err(index) = key.disabled_versions.binary_search(&version)
        {
            key.disabled_versions.insert(index, version);
        }
        Some(key)
    }

    /// The response to a successful `action` that left the key in this state.
    fn response_to(&self, action: Action) -> ObservedResponse {
        match action {
            Action::Encrypt => ObservedResponse::Used { version: self.latest },
            Action::Decrypt(version) => ObservedResponse::Used { version },
            Action::EnableVersion(_)
            | Action::DisableVersion(_)
            | Action::RevokeToken
            | Action::RevokeBinding => ObservedResponse::Done,
            Action::Create
            | Action::Rotate
            | Action::Enable
            | Action::Disable
            | Action::ScheduleDestruction
            | Action::CancelDestruction
            | Action::Describe => ObservedResponse::Key { phase: self.phase, primary: self.latest },
        }
    }

    /// Whether `action` may fail with error `code` in this state.
    fn may_reject(&self, action: Action, code: &str) -> bool {
        use Phase::{Absent, DestructionScheduled, Enabled};
        match (code, action) {
            ("already_exists", Action::Create) => self.phase != Absent,
            ("not_found", Action::EnableVersion(version) | Action::DisableVersion(version)) => {
                self.phase != DestructionScheduled && !self.has_version(version)
            }
            ("not_found" | "wrong_state", Action::Create) | ("wrong_state", Action::Describe) => {
                false
            }
            ("not_found", _) => self.phase == Absent,
            ("wrong_state", Action::Encrypt) => self.exists() && !self.permits(self.latest),
            ("wrong_state", Action::Decrypt(version)) => {
                self.exists()
                    && (self.phase != Enabled || self.disabled_versions.contains(&version))
            }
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
