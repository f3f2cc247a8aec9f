//! State transitions of keys and key versions. `model_types::State::rule` defines which are
//! allowed.

use model_types::{Operation, Time};
use serde::{Deserialize, Serialize};

use super::lifecycle::{Compromise, Phase};
use super::state::{Key, KeyState, KeyVersion};

/// A lifecycle transition that a caller can request for a key or key version.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Step {
    Activate,
    Suspend,
    Enable,
    Disable,
    Deactivate,
    Compromise {
        occurred_at: Option<Time>,
        reason: String,
    },
    ScheduleDestruction {
        at: Time,
    },
    /// Cancels a scheduled destruction. The key is left disabled, so it must be enabled explicitly.
    CancelDestruction,
}

impl Step {
    pub const fn operation(&self) -> Operation {
        match self {
            Self::Activate => Operation::Activate,
            Self::Suspend => Operation::Suspend,
            Self::Enable => Operation::Enable,
            Self::Disable => Operation::Disable,
            Self::Deactivate => Operation::Deactivate,
            Self::Compromise { .. } => Operation::Compromise,
            Self::ScheduleDestruction { .. } => Operation::ScheduleDestruction,
            Self::CancelDestruction => Operation::CancelDestruction,
        }
    }
}

/// Mutable access to the lifecycle fields that keys and key versions have in common.
pub(crate) struct Standing<'a> {
    state: &'a mut KeyState,
    phase: &'a mut Phase,
    has_material: bool,
}

impl Standing<'_> {
    /// Applies a transition, which the current state must allow. Only `Enable` and `Activate` ever
    /// permit additional operations.
    pub(super) fn take(mut self, step: &Step, now: Time) {
        match step {
            Step::Suspend => *self.state = KeyState::Suspended,
            Step::Disable | Step::CancelDestruction => *self.state = KeyState::Disabled,
            Step::ScheduleDestruction { at } => {
                *self.state = KeyState::DestructionScheduled { at: *at };
            }
            Step::Enable => *self.state = self.at_rest(),
            Step::Activate if *self.phase == Phase::PreActive => self.enter(Phase::Active),
            Step::Deactivate if self.phase.compromise().is_none() => self.enter(Phase::Deactivated),
            Step::Compromise { occurred_at, reason } if self.phase.compromise().is_none() => {
                let (occurred_at, reason) = (*occurred_at, reason.clone());
                self.enter(Phase::Compromised(Box::new(Compromise {
                    at: now,
                    occurred_at,
                    reason,
                })));
            }
            Step::Activate | Step::Deactivate | Step::Compromise { .. } => {}
        }
    }

    /// Reapplies a deactivation or compromise after a restore. An already recorded compromise is
    /// kept.
    pub(crate) fn end_in(mut self, phase: &Phase) {
        if self.phase.compromise().is_none() && self.state.destroyed_at().is_none() {
            self.enter(phase.clone());
        }
    }

    fn enter(&mut self, phase: Phase) {
        *self.phase = phase;
        self.settle();
    }

    /// Recomputes the state from the lifecycle phase and the presence of material, unless a
    /// stricter state such as `Disabled` was set explicitly.
    pub(super) fn settle(&mut self) {
        let is_held = match *self.state {
            KeyState::Disabled
            | KeyState::DestructionScheduled { .. }
            | KeyState::Destroyed { .. } => true,
            KeyState::Suspended => *self.phase == Phase::Active,
            KeyState::Enabled
            | KeyState::PendingImport
            | KeyState::PreActive
            | KeyState::Deactivated
            | KeyState::Compromised => false,
        };
        if !is_held {
            *self.state = self.at_rest();
        }
    }

    fn at_rest(&self) -> KeyState {
        match self.phase {
            _ if !self.has_material => KeyState::PendingImport,
            Phase::PreActive => KeyState::PreActive,
            Phase::Active => KeyState::Enabled,
            Phase::Deactivated => KeyState::Deactivated,
            Phase::Compromised(_) => KeyState::Compromised,
        }
    }
}

impl KeyVersion {
    pub(crate) fn standing(&mut self) -> Standing<'_> {
        let has_material = self.wrapped.is_some();
        Standing { state: &mut self.state, phase: &mut self.phase, has_material }
    }
}

impl Key {
    pub(crate) fn standing(&mut self) -> Standing<'_> {
        let has_material = !self.life.awaits_import;
        Standing { state: &mut self.state, phase: &mut self.life.phase, has_material }
    }

    /// Returns the time of the key's next scheduled activation, deactivation or expiry.
    pub fn next_date(&self) -> Option<Time> {
        let of_phase = match self.life.phase {
            Phase::PreActive => self.life.activate_at,
            Phase::Active => self.life.deactivate_at,
            Phase::Deactivated | Phase::Compromised(_) => None,
        };
        let next = of_phase.into_iter().chain(self.life.expires_at).min();
        next.filter(|_| self.state.destroyed_at().is_none())
    }

    /// Returns the key with all transitions applied that are due at `now`. The stored state follows
    /// within seconds, but cryptographic operations do not wait for that.
    ///
    /// Expiry only schedules the destruction, which runs once a majority's clocks confirm the time.
    #[must_use]
    pub fn at(mut self, now: Time) -> Self {
        if self.next_date().is_none_or(|next| next > now) {
            return self;
        }
        let has_come = |date: Option<Time>| date.is_some_and(|date| date <= now);
        if has_come(self.life.activate_at) {
            self.standing().take(&Step::Activate, now);
        }
        if has_come(self.life.deactivate_at) && self.life.phase == Phase::Active {
            self.standing().take(&Step::Deactivate, now);
        }
        if let Some(date) = self.life.expires_at.take_if(|date| *date <= now) {
            let at = self.state.destroy_at().map_or(date, |scheduled| scheduled.min(date));
            let end = if self.deletion_protection {
                Step::Disable
            } else {
                Step::ScheduleDestruction { at }
            };
            self.standing().take(&end, now);
        }
        self
    }
}
