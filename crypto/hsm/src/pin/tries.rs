//! Which PINs a token was given, how it answered, and which of them it may be given again.
//!
//! Tokens lock after a few wrong PINs, some for ever. Whether a PIN is presented is therefore decided from
//! what earlier processes left on disk (`tries_file.rs`), and this file only decides.
//!
//! A PIN is on disk before the token gets it. If the process ends before the answer, nobody knows whether
//! the PIN is right: it may be presented once more, unless the token has counted a failed login since.

use serde::{Deserialize, Serialize};

/// 16 bits of a slow hash with the salt of the file: enough to know a PIN again, too few to find it.
pub(super) type Mark = [u8; 2];
pub(super) type Salt = [u8; 16];

/// A right PIN looks like one of these once in 4,096 times; `strongroom hsm retry-pin` presents it.
const PINS_MAX: usize = 16;
/// How often a PIN is presented without an answer.
const UNANSWERED_MAX: u8 = 2;

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Tries {
    /// It never changes: the same PIN gives the same 16 bits for ever, and never others.
    pub(super) salt: Salt,
    /// The latest last.
    pins: Vec<Tried>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
struct Tried {
    mark: Mark,
    answer: Answer,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
enum Answer {
    Refused,
    /// The process ended so many times before it knew the answer.
    Unknown {
        times: u8,
        /// Before the first of these times the token had counted a failed login already.
        failures_before: bool,
    },
}

/// Why a PIN is not presented.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum NotAgain {
    Refused,
    Unanswered,
}

impl Tries {
    pub(super) fn new(salt: Salt) -> Self {
        Self { salt, pins: Vec::new() }
    }

    /// Notes that the token gets this PIN now, unless it must not. `failures`: the token has counted a
    /// failed login since the last good one (`CKF_USER_PIN_COUNT_LOW`).
    pub(super) fn begin(&mut self, mark: Mark, failures: bool) -> Result<(), NotAgain> {
        let (times, failures_before) = match self.answer(mark) {
            None => (0, failures),
            Some(Answer::Refused) => return Err(NotAgain::Refused),
            Some(Answer::Unknown { failures_before: false, .. }) if failures => {
                return Err(NotAgain::Refused);
            }
            Some(Answer::Unknown { times: UNANSWERED_MAX.., .. }) => {
                return Err(NotAgain::Unanswered);
            }
            Some(Answer::Unknown { times, failures_before }) => (times, failures_before),
        };
        self.note(mark, Answer::Unknown { times: times + 1, failures_before });
        Ok(())
    }

    /// The same at the wish of an operator, whatever the token answered before. Without an answer, another
    /// wish is needed.
    pub(super) fn begin_once_more(&mut self, mark: Mark) {
        self.note(mark, Answer::Unknown { times: UNANSWERED_MAX, failures_before: true });
    }

    pub(super) fn accept(&mut self, mark: Mark) {
        self.pins.retain(|tried| tried.mark != mark);
    }

    pub(super) fn refuse(&mut self, mark: Mark) {
        self.note(mark, Answer::Refused);
    }

    /// The token failed without a word about the PIN. That is no reason to keep a good PIN from it, however
    /// often it happens; if it counted a failed login, [`Tries::begin`] sees it.
    pub(super) fn fail(&mut self, mark: Mark) {
        if let Some(Answer::Unknown { times, failures_before }) = self.answer(mark) {
            let times = times.saturating_sub(1);
            self.note(mark, Answer::Unknown { times, failures_before });
        }
    }

    fn answer(&self, mark: Mark) -> Option<Answer> {
        self.pins.iter().find(|tried| tried.mark == mark).map(|tried| tried.answer)
    }

    fn note(&mut self, mark: Mark, answer: Answer) {
        self.accept(mark);
        if self.pins.len() == PINS_MAX {
            self.pins.remove(0);
        }
        self.pins.push(Tried { mark, answer });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIN: Mark = [1, 2];
    const OTHER: Mark = [3, 4];

    #[test]
    fn a_refused_pin_is_presented_again_only_at_the_wish_of_an_operator() {
        let mut tries = Tries::new([0; 16]);
        assert_eq!(tries.begin(PIN, false), Ok(()));
        tries.refuse(PIN);
        assert_eq!(tries.begin(PIN, false), Err(NotAgain::Refused));
        assert_eq!(tries.begin(OTHER, true), Ok(()));
        tries.accept(OTHER);
        assert_eq!(tries.begin(PIN, false), Err(NotAgain::Refused), "it is as wrong as before");

        tries.begin_once_more(PIN);
        assert_eq!(
            tries.begin(PIN, false),
            Err(NotAgain::Unanswered),
            "one wish, one presentation"
        );
        tries.begin_once_more(PIN);
        tries.accept(PIN);
        assert_eq!(tries, Tries::new([0; 16]), "nothing is kept of a right PIN");
    }

    #[test]
    fn a_pin_without_an_answer_is_presented_once_more() {
        let mut tries = Tries::new([0; 16]);
        for times in [Ok(()), Ok(()), Err(NotAgain::Unanswered), Err(NotAgain::Unanswered)] {
            assert_eq!(tries.begin(PIN, false), times);
        }
        assert_eq!(tries.begin(OTHER, false), Ok(()));
    }

    #[test]
    fn a_token_that_counted_a_failure_has_answered() {
        let mut tries = Tries::new([0; 16]);
        tries.begin(PIN, false).unwrap();
        assert_eq!(tries.begin(PIN, true), Err(NotAgain::Refused));
        // An earlier failure says nothing about this PIN.
        tries.begin(OTHER, true).unwrap();
        assert_eq!(tries.begin(OTHER, true), Ok(()));
        assert_eq!(tries.begin(OTHER, true), Err(NotAgain::Unanswered));
    }

    #[test]
    fn a_token_that_fails_gets_the_pin_until_it_counts_a_failure() {
        let mut tries = Tries::new([0; 16]);
        for _ in 0..100 {
            assert_eq!(tries.begin(PIN, false), Ok(()));
            tries.fail(PIN);
        }
        assert_eq!(tries.begin(PIN, true), Err(NotAgain::Refused));
    }

    #[test]
    fn the_latest_refusals_are_kept() {
        let mut tries = Tries::new([0; 16]);
        for pin in 0..=PINS_MAX {
            tries.refuse([0, u8::try_from(pin).unwrap()]);
        }
        assert_eq!(tries.begin([0, 1], false), Err(NotAgain::Refused));
        assert_eq!(tries.begin([0, 0], false), Ok(()));
    }
}
