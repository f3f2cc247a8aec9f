//! Decides which keys need their owner's attention.

use model_types::{KeyFinding, Span, State, Time};

use super::Key;

/// A scheduled rotation is overdue after this time, which covers an election or a backlog.
const ROTATION_GRACE: Span = Span::from_hours(1);
const UNUSED_AFTER: Span = Span::from_hours(90 * 24);

/// The properties of a key from which its findings follow.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent properties")]
pub struct KeyPosture {
    pub state: State,
    pub created: Time,
    /// `Time(u64::MAX)` without automatic rotation.
    pub next_rotation: Time,
    /// `Time(0)` if the key was never used.
    pub last_used: Time,
    can_rotate: bool,
    is_exportable: bool,
    is_compromised: bool,
    /// Whether the owner must rotate the key after the loss of an HSM, because the cluster does
    /// not.
    pub is_left_to_owner: bool,
}

impl KeyPosture {
    pub fn of(key: &Key, last_used: Option<Time>) -> Self {
        Self {
            state: key.state.kind(),
            created: key.created_at,
            next_rotation: key.rotation.map_or(Time(u64::MAX), |rotation| rotation.next_at),
            last_used: last_used.unwrap_or(Time(0)),
            can_rotate: !key.traits.is_kmip_object
                && !key.traits.is_linked()
                && key.purpose != model_types::Purpose::PublicOnly,
            is_exportable: key.traits.is_exportable(),
            is_compromised: key.lifecycle.phase.compromise().is_some(),
            is_left_to_owner: key.is_left_to_owner(),
        }
    }

    /// Lists all findings. `is_exposed` comes from [`crate::view::key_follow_up`].
    pub fn findings(&self, is_exposed: bool, now: Time) -> Vec<KeyFinding> {
        let applies =
            |it: &KeyFinding| self.has(*it, now) || (is_exposed && *it == KeyFinding::Exposed);
        KeyFinding::ALL.iter().copied().filter(applies).collect()
    }

    /// Always false for [`KeyFinding::Exposed`], which depends on the key's versions.
    pub fn has(&self, finding: KeyFinding, now: Time) -> bool {
        let is_enabled = self.state == State::Enabled;
        let is_past = |time: Time, span: Span| time.0.saturating_add(span.0) < now.0;
        match finding {
            KeyFinding::RotationOverdue => {
                is_enabled && is_past(self.next_rotation, ROTATION_GRACE)
            }
            KeyFinding::NoRotation => {
                is_enabled && self.can_rotate && self.next_rotation == Time(u64::MAX)
            }
            KeyFinding::Unused => {
                is_enabled && is_past(self.created.max(self.last_used), UNUSED_AFTER)
            }
            KeyFinding::Exportable => self.is_exportable && self.state != State::Destroyed,
            KeyFinding::Compromised => self.is_compromised && self.state != State::Destroyed,
            KeyFinding::Exposed => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_follow_from_the_state_and_the_dates() {
        use KeyFinding::{Compromised, Exportable, NoRotation, RotationOverdue, Unused};
        let now = Time(UNUSED_AFTER.0 + 10);
        let good = KeyPosture {
            state: State::Enabled,
            created: Time(0),
            next_rotation: Time(now.0 - ROTATION_GRACE.0),
            last_used: Time(10),
            can_rotate: true,
            is_exportable: false,
            is_compromised: false,
            is_left_to_owner: false,
        };
        let neglected =
            KeyPosture { next_rotation: Time(1), last_used: Time(0), is_exportable: true, ..good };
        let cases: [(_, &[_]); 7] = [
            (good, &[]),
            (neglected, &[RotationOverdue, Unused, Exportable]),
            (KeyPosture { created: Time(10), next_rotation: now, ..neglected }, &[Exportable]),
            (KeyPosture { next_rotation: Time(u64::MAX), ..good }, &[NoRotation]),
            (KeyPosture { next_rotation: Time(u64::MAX), can_rotate: false, ..good }, &[]),
            (
                KeyPosture { state: State::Disabled, is_compromised: true, ..neglected },
                &[Exportable, Compromised],
            ),
            (KeyPosture { state: State::Destroyed, is_compromised: true, ..neglected }, &[]),
        ];
        for (posture, expected) in cases {
            let found: Vec<_> =
                KeyFinding::ALL.iter().copied().filter(|it| posture.has(*it, now)).collect();
            assert_eq!(found, expected, "{posture:?}");
        }
    }
}
