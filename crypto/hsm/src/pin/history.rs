//! The history of PIN attempts on a token, and the rules for retrying a PIN.
//!
//! Tokens lock after a few wrong PINs, some permanently, so the history is persisted across
//! restarts. This module contains only the decisions and does no I/O.
//!
//! Each attempt is recorded before the login. If the process dies before the token responds, the
//! outcome is unknown. The PIN may then be tried once more, unless the token has since counted a
//! failed login.

use serde::{Deserialize, Serialize};

/// 16 bits of a salted slow hash of a PIN: enough to recognize the PIN, but too few to recover it.
pub(super) type PinFingerprint = [u8; 2];
pub(super) type Salt = [u8; 16];

/// The number of attempted PINs to remember, each as a 16-bit hash. With a full history, there is a
/// 1 in 4,096 chance that a correct PIN has the same hash as a rejected one and is blocked.
/// `strongroom hsm retry-pin` overrides the block.
const PINS_MAX: usize = 16;
/// How many login attempts with an unknown outcome a PIN gets before it is blocked.
const MAX_INTERRUPTED_LOGINS: u8 = 2;

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct PinHistory {
    /// The salt for the 16-bit PIN hashes. It never changes, because each new salt would reveal
    /// another 16 bits about the same PIN.
    pub(super) salt: Salt,
    /// The recorded PIN attempts, oldest first.
    pins: Vec<PinRecord>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
struct PinRecord {
    fingerprint: PinFingerprint,
    outcome: PinOutcome,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
enum PinOutcome {
    Rejected,
    /// The process exited `times` times before it learned the outcome of the login.
    Unknown {
        times: u8,
        /// Whether the token already reported a failed login before the first attempt with this
        /// PIN.
        failures_before: bool,
    },
}

/// Why a PIN may not be tried again.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum RetryBlocked {
    Rejected,
    Interrupted,
}

impl PinHistory {
    pub(super) fn new(salt: Salt) -> Self {
        Self { salt, pins: Vec::new() }
    }

    /// Records a login attempt, or fails if this PIN may not be retried. `has_failed_logins` is the token's
    /// `CKF_USER_PIN_COUNT_LOW` flag, which reports a failed login since the last successful one.
    pub(super) fn begin(
        &mut self,
        fingerprint: PinFingerprint,
        has_failed_logins: bool,
    ) -> Result<(), RetryBlocked> {
        let (times, failures_before) = match self.outcome(fingerprint) {
            None => (0, has_failed_logins),
            Some(PinOutcome::Rejected) => return Err(RetryBlocked::Rejected),
            Some(PinOutcome::Unknown { failures_before: false, .. }) if has_failed_logins => {
                return Err(RetryBlocked::Rejected);
            }
            Some(PinOutcome::Unknown { times: MAX_INTERRUPTED_LOGINS.., .. }) => {
                return Err(RetryBlocked::Interrupted);
            }
            Some(PinOutcome::Unknown { times, failures_before }) => (times, failures_before),
        };
        self.record(fingerprint, PinOutcome::Unknown { times: times + 1, failures_before });
        Ok(())
    }

    /// Records a login attempt that an operator forced with a blocked PIN. If the process dies
    /// before it learns the result, the PIN stays blocked until the operator forces another
    /// attempt.
    pub(super) fn begin_forced(&mut self, fingerprint: PinFingerprint) {
        self.record(
            fingerprint,
            PinOutcome::Unknown { times: MAX_INTERRUPTED_LOGINS, failures_before: true },
        );
    }

    pub(super) fn accept(&mut self, fingerprint: PinFingerprint) {
        self.pins.retain(|entry| entry.fingerprint != fingerprint);
    }

    pub(super) fn record_rejection(&mut self, fingerprint: PinFingerprint) {
        self.record(fingerprint, PinOutcome::Rejected);
    }

    /// Records that a login failed for a reason unrelated to the PIN, so that the PIN may be tried
    /// again. If the HSM nevertheless counted a wrong PIN, the next [`PinHistory::begin`] sees that
    /// in the token's flags.
    pub(super) fn record_inconclusive(&mut self, fingerprint: PinFingerprint) {
        if let Some(PinOutcome::Unknown { times, failures_before }) = self.outcome(fingerprint) {
            let times = times.saturating_sub(1);
            self.record(fingerprint, PinOutcome::Unknown { times, failures_before });
        }
    }

    fn outcome(&self, fingerprint: PinFingerprint) -> Option<PinOutcome> {
        self.pins.iter().find(|entry| entry.fingerprint == fingerprint).map(|entry| entry.outcome)
    }

    fn record(&mut self, fingerprint: PinFingerprint, outcome: PinOutcome) {
        self.accept(fingerprint);
        if self.pins.len() == PINS_MAX {
            self.pins.remove(0);
        }
        self.pins.push(PinRecord { fingerprint, outcome });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIN: PinFingerprint = [1, 2];
    const OTHER: PinFingerprint = [3, 4];

    #[test]
    fn rejected_pin_is_retried_only_on_operator_request() {
        let mut history = PinHistory::new([0; 16]);
        assert_eq!(history.begin(PIN, false), Ok(()));
        history.record_rejection(PIN);
        assert_eq!(history.begin(PIN, false), Err(RetryBlocked::Rejected));
        assert_eq!(history.begin(OTHER, true), Ok(()));
        history.accept(OTHER);
        assert_eq!(history.begin(PIN, false), Err(RetryBlocked::Rejected), "the PIN stays blocked");

        history.begin_forced(PIN);
        assert_eq!(
            history.begin(PIN, false),
            Err(RetryBlocked::Interrupted),
            "an operator's request allows only one attempt"
        );
        history.begin_forced(PIN);
        history.accept(PIN);
        assert_eq!(history, PinHistory::new([0; 16]), "an accepted PIN leaves no record");
    }

    #[test]
    fn interrupted_login_is_retried_once() {
        let mut history = PinHistory::new([0; 16]);
        for times in
            [Ok(()), Ok(()), Err(RetryBlocked::Interrupted), Err(RetryBlocked::Interrupted)]
        {
            assert_eq!(history.begin(PIN, false), times);
        }
        assert_eq!(history.begin(OTHER, false), Ok(()));
    }

    #[test]
    fn new_failed_login_flag_counts_as_a_rejection() {
        let mut history = PinHistory::new([0; 16]);
        history.begin(PIN, false).unwrap();
        assert_eq!(history.begin(PIN, true), Err(RetryBlocked::Rejected));
        // The HSM already reports a failed login before this PIN is first tried. That failure must
        // not be blamed on this PIN.
        history.begin(OTHER, true).unwrap();
        assert_eq!(history.begin(OTHER, true), Ok(()));
        assert_eq!(history.begin(OTHER, true), Err(RetryBlocked::Interrupted));
    }

    #[test]
    fn inconclusive_logins_are_retried_until_the_token_counts_a_failure() {
        let mut history = PinHistory::new([0; 16]);
        for _ in 0..100 {
            assert_eq!(history.begin(PIN, false), Ok(()));
            history.record_inconclusive(PIN);
        }
        assert_eq!(history.begin(PIN, true), Err(RetryBlocked::Rejected));
    }

    #[test]
    fn full_history_evicts_the_oldest_rejection() {
        let mut history = PinHistory::new([0; 16]);
        for pin in 0..=PINS_MAX {
            history.record_rejection([0, u8::try_from(pin).unwrap()]);
        }
        assert_eq!(history.begin([0, 1], false), Err(RetryBlocked::Rejected));
        assert_eq!(history.begin([0, 0], false), Ok(()));
    }
}
