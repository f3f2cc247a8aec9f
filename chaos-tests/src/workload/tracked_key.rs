//! Tracks one key of the mixed workload and chooses commands that suit its state.
//!
//! Replies arrive out of order, so the tracked state is only an estimate. No check relies on it.

use std::collections::BTreeSet;

use super::acknowledged::Value;
use super::command::{Command, Reply};
use super::random_len;
use crate::history::{Action, ObservedResponse, Outcome, Phase};
use crate::random::Random;

const SMALL_PLAINTEXT_BYTES: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct TrackedKey {
    pub name: String,
    /// At most one small ciphertext per key version.
    pub values: Vec<Value>,
    /// The most recent large ciphertext.
    pub large_value: Option<Value>,
    /// The operations that the cluster served, all of which the checker has to order.
    pub served: u32,
    pub pending_writes: u32,
    pub unknown_writes: u32,
    /// Whether a rotation is pending, or has an unknown outcome.
    is_rotating: bool,
    phase: Phase,
    primary: u32,
    disabled_versions: BTreeSet<u32>,
}

impl TrackedKey {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            values: Vec::new(),
            large_value: None,
            served: 0,
            pending_writes: 0,
            unknown_writes: 0,
            is_rotating: false,
            phase: Phase::Enabled,
            primary: 1,
            disabled_versions: BTreeSet::new(),
        }
    }

    /// Returns the next step towards making every version usable, if one is needed.
    pub(super) fn restoring_action(&self) -> Option<Action> {
        match self.phase {
            Phase::DestructionScheduled => Some(Action::CancelDestruction),
            Phase::Disabled => Some(Action::Enable),
            Phase::Enabled => self.disabled_versions.last().copied().map(Action::EnableVersion),
            Phase::Absent | Phase::Destroyed => None,
        }
    }

    /// Chooses a change. Some choices do not suit the key's state, so that rejections are checked.
    pub(super) fn choose_write(&self, random: &mut Random, mostly_rotations: bool) -> Action {
        let version = self.any_value(random).map_or(self.primary, |value| value.version);
        let any_action = match random.within(0..100) {
            _ if mostly_rotations && random.percent(90) => Action::Rotate,
            0..40 => Action::Rotate,
            40..62 => Action::Disable,
            62..80 => Action::DisableVersion(version),
            80..88 => Action::ScheduleDestruction,
            88..93 => Action::Enable,
            93..97 => Action::EnableVersion(version),
            _ => Action::CancelDestruction,
        };
        self.restoring_action().filter(|_| random.percent(90)).unwrap_or(any_action)
    }

    /// Whether starting `action` could make a rotation overlap another change.
    pub(super) fn overlaps_rotation(&self, action: Action) -> bool {
        self.is_rotating
            || action == Action::Rotate && self.pending_writes + self.unknown_writes > 0
    }

    pub(super) fn start_write(&mut self, action: Action) -> Command {
        self.pending_writes += 1;
        self.is_rotating |= action == Action::Rotate;
        Command::manage(&self.name, action)
    }

    pub(super) fn choose_read(&self, random: &mut Random) -> Command {
        if random.percent(15) {
            Command::manage(&self.name, Action::Describe)
        } else {
            self.choose_use(random)
        }
    }

    pub(super) fn choose_use(&self, random: &mut Random) -> Command {
        // The final reads can only prove that a version still exists if it has a ciphertext.
        let decrypts = self.value_of(self.primary).is_some() && random.percent(65);
        let value = self.any_value(random).filter(|_| decrypts);
        self.decrypt_or_encrypt(value, random)
    }

    /// Returns a use that must be denied after `action`, or `None` if it revokes nothing.
    pub(super) fn use_revoked_by(&self, action: Action, random: &mut Random) -> Option<Command> {
        if let Action::DisableVersion(version) = action {
            return Some(self.decrypt_or_encrypt(self.value_of(version), random));
        }
        matches!(action, Action::Disable | Action::ScheduleDestruction)
            .then(|| self.choose_use(random))
    }

    fn any_value(&self, random: &mut Random) -> Option<&Value> {
        let large = self.large_value.as_ref().filter(|_| random.percent(5));
        large.or_else(|| self.values.get(random.index(self.values.len().max(1))))
    }

    pub(super) fn observe(&mut self, action: Action, Reply { outcome, value, .. }: Reply) {
        self.served += u32::from(!outcome.is_failure());
        if !action.is_read() {
            self.pending_writes -= 1;
            self.unknown_writes += u32::from(outcome == Outcome::Unknown);
            self.is_rotating &= action != Action::Rotate || outcome == Outcome::Unknown;
        }
        match (action, outcome) {
            (_, Outcome::Ok(ObservedResponse::Key { phase, primary })) => {
                (self.phase, self.primary) = (phase, primary);
            }
            (Action::DisableVersion(version), Outcome::Ok(_) | Outcome::Unknown) => {
                self.disabled_versions.insert(version);
            }
            (Action::EnableVersion(version), Outcome::Ok(_)) => {
                self.disabled_versions.remove(&version);
            }
            _ => {}
        }
        match value {
            Some(value) if value.len > SMALL_PLAINTEXT_BYTES => self.large_value = Some(value),
            Some(value) if self.value_of(value.version).is_none() => self.values.push(value),
            Some(_) | None => {}
        }
    }

    fn value_of(&self, version: u32) -> Option<&Value> {
        self.values.iter().find(|value| value.version == version)
    }

    fn decrypt_or_encrypt(&self, value: Option<&Value>, random: &mut Random) -> Command {
        if let Some(value) = value {
            return Command::Decrypt(value.clone());
        }
        let len = if random.percent(5) { random_len(random) } else { SMALL_PLAINTEXT_BYTES };
        Command::Encrypt { key: self.name.clone(), seed: random.next_u64(), len }
    }
}
