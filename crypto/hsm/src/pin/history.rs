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

/// The number of PINs to remember. With a full history, a correct PIN collides with a rejected one
/// 1 time in 4,096; `strongroom hsm retry-pin` overrides that.
const PINS_MAX: usize = 16;
/// How many login attempts with an unknown outcome a PIN gets before it is blocked.
const UNANSWERED_MAX: u8 = 2;

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct PinHistory {
    /// The salt for PIN fingerprints. It never changes, so the history never reveals more than the
    /// same 16 bits about a PIN.
    pub(super) salt: Salt,
    /// The recorded PIN attempts, oldest first.
    pins: Vec<PinRecord>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
struct PinRecord {
    mark: PinFingerprint,
    answer: PinOutcome,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
enum PinOutcome {
    Refused,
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
    Refused,
    Unanswered,
}

impl PinHistory {
    pub(super) fn new(salt: Salt) -> Self {
        Self { salt, pins: Vec::new() }
    }

    /// Records a login attempt, or fails if this PIN may not be retried. `failures` is the token's
    /// `CKF_USER_PIN_COUNT_LOW` flag, which reports a failed login since the last successful one.
    pub(super) fn begin(
        &mut self,
        mark: PinFingerprint,
        failures: bool,
    ) -> Result<(), RetryBlocked> {
        let (times, failures_before) = match self.answer(mark) {
            None => (0, failures),
            Some(PinOutcome::Refused) => return Err(RetryBlocked::Refused),
            Some(PinOutcome::Unknown { failures_before: false, .. }) if failures => {
                return Err(RetryBlocked::Refused);
            }
            Some(PinOutcome::Unknown { times: UNANSWERED_MAX.., .. }) => {
                return Err(RetryBlocked::Unanswered);
            }
            Some(PinOutcome::Unknown { times, failures_before }) => (times, failures_before),
        };
        self.record(mark, PinOutcome::Unknown { times: times + 1, failures_before });
        Ok(())
    }

    /// Records a login attempt that an operator forced despite the PIN's history. If its outcome is
    /// lost, the operator must force it again.
    pub(super) fn begin_forced(&mut self, mark: PinFingerprint) {
        self.record(mark, PinOutcome::Unknown { times: UNANSWERED_MAX, failures_before: true });
    }

    pub(super) fn accept(&mut self, mark: PinFingerprint) {
        self.pins.retain(|tried| tried.mark != mark);
    }

    pub(super) fn refuse(&mut self, mark: PinFingerprint) {
        self.record(mark, PinOutcome::Refused);
    }

    /// Records a login failure unrelated to the PIN, which does not count against the PIN. If the
    /// token did count a failed login, [`PinHistory::begin`] detects that.
    pub(super) fn fail(&mut self, mark: PinFingerprint) {
        if let Some(PinOutcome::Unknown { times, failures_before }) = self.answer(mark) {
            let times = times.saturating_sub(1);
            self.record(mark, PinOutcome::Unknown { times, failures_before });
        }
    }

    fn answer(&self, mark: PinFingerprint) -> Option<PinOutcome> {
        self.pins.iter().find(|tried| tried.mark == mark).map(|tried| tried.answer)
    }

    fn record(&mut self, mark: PinFingerprint, answer: PinOutcome) {
        self.accept(mark);
        if self.pins.len() == PINS_MAX {
            self.pins.remove(0);
        }
        self.pins.push(PinRecord { mark, answer });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIN: PinFingerprint = [1, 2];
    const OTHER: PinFingerprint = [3, 4];

    #[test]
    fn rejected_pin_is_retried_only_on_operator_request() {
        let mut tries = PinHistory::new([0; 16]);
        assert_eq!(tries.begin(PIN, false), Ok(()));
        tries.refuse(PIN);
        assert_eq!(tries.begin(PIN, false), Err(RetryBlocked::Refused));
        assert_eq!(tries.begin(OTHER, true), Ok(()));
        tries.accept(OTHER);
        assert_eq!(tries.begin(PIN, false), Err(RetryBlocked::Refused), "the PIN stays blocked");

        tries.begin_forced(PIN);
        assert_eq!(
            tries.begin(PIN, false),
            Err(RetryBlocked::Unanswered),
            "an operator's request allows only one attempt"
        );
        tries.begin_forced(PIN);
        tries.accept(PIN);
        assert_eq!(tries, PinHistory::new([0; 16]), "an accepted PIN leaves no record");
    }

    #[test]
    fn a_pin_without_an_answer_is_presented_once_more() {
        let mut tries = PinHistory::new([0; 16]);
        for times in [Ok(()), Ok(()), Err(RetryBlocked::Unanswered), Err(RetryBlocked::Unanswered)]
        {
            assert_eq!(tries.begin(PIN, false), times);
        }
        assert_eq!(tries.begin(OTHER, false), Ok(()));
    }

    #[test]
    fn new_failed_login_flag_counts_as_a_rejection() {
        let mut tries = PinHistory::new([0; 16]);
        tries.begin(PIN, false).unwrap();
        assert_eq!(tries.begin(PIN, true), Err(RetryBlocked::Refused));
        // A failed login that predates the first attempt with this PIN does not count against it.
        tries.begin(OTHER, true).unwrap();
        assert_eq!(tries.begin(OTHER, true), Ok(()));
        assert_eq!(tries.begin(OTHER, true), Err(RetryBlocked::Unanswered));
    }

    #[test]
    fn a_token_that_fails_gets_the_pin_until_it_counts_a_failure() {
        let mut tries = PinHistory::new([0; 16]);
        for _ in 0..100 {
            assert_eq!(tries.begin(PIN, false), Ok(()));
            tries.fail(PIN);
        }
        assert_eq!(tries.begin(PIN, true), Err(RetryBlocked::Refused));
    }

    #[test]
    fn the_latest_refusals_are_kept() {
        let mut tries = PinHistory::new([0; 16]);
        for pin in 0..=PINS_MAX {
            tries.refuse([0, u8::try_from(pin).unwrap()]);
        }
        assert_eq!(tries.begin([0, 1], false), Err(RetryBlocked::Refused));
        assert_eq!(tries.begin([0, 0], false), Ok(()));
    }
}
