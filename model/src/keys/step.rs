//! State transitions of keys and key versions. `model_types::State::rule` defines which are
//! allowed.

use model_types::{Operation, Span, Time};
use serde::{Deserialize, Serialize};

use super::lifecycle::{Compromise, Phase};
use super::state::{Key, KeyState, KeyVersion};

/// A lifecycle transition that a caller can request for a key or key version.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum LifecycleStep {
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

impl LifecycleStep {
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
pub(crate) struct LifecycleMut<'a> {
    state: &'a mut KeyState,
    phase: &'a mut Phase,
    has_material: bool,
}

impl LifecycleMut<'_> {
    /// Changes the lifecycle state of a key or key version. The caller must have checked that the
    /// current state allows `step`. Only the steps `Enable` and `Activate` make a key usable for
    /// more operations than before.
    pub(super) fn apply_step(mut self, step: &LifecycleStep, now: Time) {
        match step {
            LifecycleStep::Suspend => *self.state = KeyState::Suspended,
            LifecycleStep::Disable | LifecycleStep::CancelDestruction => {
                *self.state = KeyState::Disabled;
            }
            LifecycleStep::ScheduleDestruction { at } => {
                *self.state = KeyState::DestructionScheduled { at: *at };
            }
            LifecycleStep::Enable => *self.state = self.state_for_phase(),
            LifecycleStep::Activate if *self.phase == Phase::PreActive => self.enter(Phase::Active),
            LifecycleStep::Deactivate if self.phase.compromise().is_none() => {
                self.enter(Phase::Deactivated);
            }
            LifecycleStep::Compromise { occurred_at, reason }
                if self.phase.compromise().is_none() =>
            {
                let occurred_at = *occurred_at;
                let reason = reason.clone();
                self.enter(Phase::Compromised(Box::new(Compromise {
                    at: now,
                    occurred_at,
                    reason,
                })));
            }
            LifecycleStep::Activate
            | LifecycleStep::Deactivate
            | LifecycleStep::Compromise { .. } => {}
        }
    }

    /// Marks a key or key version that was restored from a backup as deactivated or compromised, as
    /// it was in the old cluster. If it is already marked as compromised, those details are kept.
    pub(crate) fn restore_final_phase(mut self, phase: &Phase) {
        if self.phase.compromise().is_none() && self.state.destroyed_at().is_none() {
            self.enter(phase.clone());
        }
    }

    fn enter(&mut self, phase: Phase) {
        *self.phase = phase;
        self.refresh_state();
    }

    /// Recomputes the lifecycle state of a key or key version from its `Phase` and from whether it
    /// has key material. A stricter state that a user set, such as `Disabled`, is left unchanged.
    pub(crate) fn refresh_state(&mut self) {
        let is_overridden = match *self.state {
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
        if !is_overridden {
            *self.state = self.state_for_phase();
        }
    }

    fn state_for_phase(&self) -> KeyState {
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
    pub(crate) fn lifecycle_mut(&mut self) -> LifecycleMut<'_> {
        let has_material = self.wrapped.is_some();
        LifecycleMut { state: &mut self.state, phase: &mut self.phase, has_material }
    }
}

impl Key {
    pub(crate) fn lifecycle_mut(&mut self) -> LifecycleMut<'_> {
        let has_material = !self.lifecycle.awaits_import;
        LifecycleMut { state: &mut self.state, phase: &mut self.lifecycle.phase, has_material }
    }

    /// Returns the time of the key's next scheduled activation, deactivation or expiry.
    pub fn next_transition_at(&self) -> Option<Time> {
        let phase_change_at = match self.lifecycle.phase {
            Phase::PreActive => self.lifecycle.activate_at,
            Phase::Active => self.lifecycle.deactivate_at,
            Phase::Deactivated | Phase::Compromised(_) => None,
        };
        let next = phase_change_at.into_iter().chain(self.lifecycle.expires_at).min();
        next.filter(|_| self.state.destroyed_at().is_none())
    }

    /// Returns the key as it is at `now`, with every scheduled activation, deactivation or expiry
    /// up to then applied. Cryptographic operations use this because the stored key can lag by
    /// seconds.
    ///
    /// Expiry only schedules the key's destruction. Use [`crate::view::key_as_of`] to learn for when.
    #[must_use]
    pub fn as_of(self, now: Time) -> Self {
        self.apply_dates(now, Span(0))
    }

    pub(super) fn apply_dates(mut self, now: Time, waiting_period: Span) -> Self {
        if self.next_transition_at().is_none_or(|next| next > now) {
            return self;
        }
        let is_due = |date: Option<Time>| date.is_some_and(|date| date <= now);
        if is_due(self.lifecycle.activate_at) {
            self.lifecycle_mut().apply_step(&LifecycleStep::Activate, now);
        }
        if is_due(self.lifecycle.deactivate_at) && self.lifecycle.phase == Phase::Active {
            self.lifecycle_mut().apply_step(&LifecycleStep::Deactivate, now);
        }
        if let Some(date) = self.lifecycle.expires_at.take_if(|date| *date <= now) {
            let due = date.plus(waiting_period);
            let at = self.state.destroy_at().map_or(due, |scheduled| scheduled.min(due));
            let end = if self.deletion_protection {
                LifecycleStep::Disable
            } else {
                LifecycleStep::ScheduleDestruction { at }
            };
            self.lifecycle_mut().apply_step(&end, now);
        }
        self
    }
}
