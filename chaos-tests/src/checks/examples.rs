//! Builds small histories for the tests of the checks.

use crate::history::{Action, History, Nanos, ObservedResponse, Operation, Outcome, Phase};

pub(super) fn ok(phase: Phase, primary: u32) -> Outcome {
    Outcome::Ok(ObservedResponse::Key { phase, primary })
}

pub(super) fn used(version: u32) -> Outcome {
    Outcome::Ok(ObservedResponse::Used { version })
}

pub(super) fn rejected(code: &str) -> Outcome {
    Outcome::Refused(code.into())
}

/// Builds a single-key history from `(called, returned, action, outcome)` tuples.
pub(super) fn history_of(lines: &[(Nanos, Nanos, Action, Outcome)]) -> History {
    let operation = |(called, returned, action, outcome): &(Nanos, Nanos, Action, Outcome)| {
        Operation::new("k", *action, *called..*returned, outcome.clone())
    };
    History(lines.iter().map(operation).collect())
}
