//! From one state to the next, for a key and for a version alike. `model_types::State::rule` says whether.

use model_types::{Operation, Time};
use serde::{Deserialize, Serialize};

use super::life::{Compromise, Phase};
use super::state::{Key, KeyState, KeyVersion};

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
    /// It is disabled afterwards: using it again takes a decision of its own.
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

/// What a key and a version have in common.
pub(crate) struct Standing<'a> {
    state: &'a mut KeyState,
    phase: &'a mut Phase,
    has_material: bool,
}

impl Standing<'_> {
    /// Takes a step that the state allows. None but `enable` and `activate` ever allows more than before.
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

    /// Restores a final phase from a tombstone. The first report of a compromise stays.
    pub(crate) fn end_in(mut self, phase: &Phase) {
        if self.phase.compromise().is_none() && self.state.destroyed_at().is_none() {
            self.enter(phase.clone());
        }
    }

    fn enter(&mut self, phase: Phase) {
        *self.phase = phase;
        self.settle();
    }

    /// The state follows the phase and the material, unless somebody has set a stricter one.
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

    /// When its state changes next without anybody asking.
    pub fn next_date(&self) -> Option<Time> {
        let of_phase = match self.life.phase {
            Phase::PreActive => self.life.activate_at,
            Phase::Active => self.life.deactivate_at,
            Phase::Deactivated | Phase::Compromised(_) => None,
        };
        let next = of_phase.into_iter().chain(self.life.expires_at).min();
        next.filter(|_| self.state.destroyed_at().is_none())
    }

    /// The key as its dates make it at this time. The log follows within seconds; a use does not wait for that.
    ///
    /// An expiry is a destruction that is due, so it is carried out only by the clocks of a majority.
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
