//! Checks that a planned leader change fails no request (P7).

use std::ops::Range;

use super::{Check, CheckResult, Violation};
use crate::history::{History, Nanos, Operation};
use crate::units::{count, count_of};

/// A leadership transfer or graceful stop that no other fault overlapped.
#[derive(Clone, Debug)]
pub struct PlannedChange {
    pub during: Range<Nanos>,
    /// The node that stopped, if any. Its clients must go to another node, so retries are allowed.
    pub stopped_node: Option<usize>,
}

/// Finds requests that failed during a planned change, or needed a retry although no node stopped.
pub fn check(history: &History, changes: &[PlannedChange]) -> CheckResult {
    let id = Check::PlannedLeaderChange;
    if changes.is_empty() {
        return CheckResult::not_applicable(
            id,
            "no planned change ran without other faults".into(),
        );
    }
    let mut requests = 0;
    let mut violations = Vec::new();
    for operation in &history.0 {
        let Operation { called, returned, action, outcome, attempts, .. } = operation;
        let mut overlapping = changes
            .iter()
            .filter(|it| *called < it.during.end && *returned >= it.during.start)
            .peekable();
        if overlapping.peek().is_none() {
            continue;
        }
        requests += 1;
        let message = if !operation.was_served() {
            format!("During a planned change, {action} failed with \"{outcome}\".")
        } else if *attempts > 1 && overlapping.all(|it| it.stopped_node.is_none()) {
            format!("During a leadership transfer, {action} needed {attempts} attempts.")
        } else {
            continue;
        };
        violations.push(Violation { message, operations: vec![operation.clone()] });
    }
    if requests == 0 {
        return CheckResult::inconclusive(id, "no request overlapped a planned change".into());
    }
    let summary = format!(
        "{} requests during {}",
        count(requests),
        count_of(changes.len(), "planned change")
    );
    CheckResult::new(id, summary, violations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{history_of, rejected, used};
    use crate::history::{Action, Outcome};

    #[test]
    fn a_retry_that_is_rightly_rejected_is_not_a_failure() {
        for (last_error, verdict) in [
            (Some("wrong_state"), Verdict::Passed),
            (Some("no_leader"), Verdict::Violation),
            (None, Verdict::Violation),
        ] {
            let mut history = history_of(&[(4, 6, Action::Rotate, Outcome::Unknown)]);
            history.0[0].attempts = 2;
            history.0[0].last_error = last_error.map(Into::into);
            let changes = [PlannedChange { during: 0..9, stopped_node: Some(0) }];
            assert_eq!(check(&history, &changes).verdict, verdict, "{last_error:?}");
        }
    }

    #[test]
    fn only_a_stopped_node_excuses_a_retry() {
        for (during, stopped_node, attempts, outcome, verdict) in [
            (0..5, None, 1, rejected("wrong_state"), Verdict::Passed),
            (0..5, None, 2, used(1), Verdict::Violation),
            (0..5, Some(0), 2, used(1), Verdict::Passed),
            (5..9, Some(0), 1, rejected("no_leader"), Verdict::Violation),
            (7..9, None, 1, rejected("no_leader"), Verdict::Inconclusive),
        ] {
            let mut history = history_of(&[(4, 6, Action::Encrypt, outcome)]);
            history.0[0].attempts = attempts;
            let changes = [PlannedChange { during, stopped_node }];
            assert_eq!(check(&history, &changes).verdict, verdict, "{changes:?} {history:?}");
            assert_eq!(check(&history, &[]).verdict, Verdict::NotApplicable);
        }
    }
}
