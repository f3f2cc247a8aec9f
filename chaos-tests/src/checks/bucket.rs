//! Checks a cluster with `backup_before_use` while its bucket fails: new key material must not be
//! used, and everything else must work.

use std::ops::Range;

use super::{Check, CheckResult, Violation};
use crate::history::{Action, History, Nanos, ObservedResponse, Operation, Outcome};
use crate::report::{FaultCategory, FaultRecord};
use crate::scenario::fault::FaultKind;
use crate::workload::BackupLoad;

/// The time of one fault of the bucket.
struct FaultPeriod {
    during: Range<Nanos>,
    blocks_uploads: bool,
    /// Whether no other fault overlaps this one, and could explain a failed request.
    is_alone: bool,
}

/// Counts of the operations that began and ended during a fault.
#[derive(Default)]
struct Evidence {
    existing_key_uses: usize,
    /// Encryptions with a key that was rotated during the fault.
    rotated_key_uses: usize,
    revocations: usize,
    not_backed_up: usize,
}

/// Checks the operations during the bucket's faults. `violations` are those that the run has
/// already found in the backup's progress.
pub fn check(history: &History, faults: &[FaultRecord], violations: Vec<Violation>) -> CheckResult {
    let blocking = [FaultKind::FullBucket {}, FaultKind::BucketOutage {}].map(FaultKind::name);
    let (of_bucket, others): (Vec<_>, Vec<_>) =
        faults.iter().partition(|fault| fault.category == FaultCategory::Bucket);
    let period = |fault: &FaultRecord| FaultPeriod {
        during: fault.started..fault.ended,
        blocks_uploads: blocking.contains(&&*fault.kind),
        is_alone: others
            .iter()
            .all(|other| other.ended < fault.started || fault.ended < other.started),
    };
    let periods: Vec<_> = of_bucket.into_iter().map(period).collect();
    if periods.is_empty() {
        if faults.is_empty() && violations.is_empty() {
            return CheckResult::not_applicable(Check::Bucket, "the scenario has no faults".into());
        }
        let summary = "checked only that the backup continues after the faults";
        return CheckResult::new(Check::Bucket, summary.into(), violations);
    }
    check_periods(history, &periods, violations)
}

fn check_periods(
    history: &History,
    periods: &[FaultPeriod],
    mut violations: Vec<Violation>,
) -> CheckResult {
    let by_key = history.by_key();
    let mut evidence = Evidence::default();
    for period in periods {
        for operation in
            history.0.iter().filter(|operation| period.during.contains(&operation.called))
        {
            let on_key = by_key.get(&*operation.key).map_or(&[][..], Vec::as_slice);
            if operation.returned < period.during.end {
                evidence.add(period, operation, on_key);
            }
            violations.extend(broken_rule(period, operation, on_key).map(|rule| Violation {
                message: format!(
                    "While the bucket failed, {rule}: `{}` gave `{}`.",
                    operation.action, operation.outcome
                ),
                operations: vec![operation.clone()],
            }));
        }
    }
    let Evidence { existing_key_uses, rotated_key_uses, revocations, not_backed_up } = evidence;
    let summary = format!(
        "{existing_key_uses} encryptions ({rotated_key_uses} after a rotation), {revocations} \
         revocations and {not_backed_up} `not_backed_up` during the faults"
    );
    let lacks_evidence = rotated_key_uses == 0
        || revocations == 0
        || not_backed_up == 0 && periods.iter().any(|period| period.blocks_uploads);
    if violations.is_empty() && lacks_evidence {
        return CheckResult::inconclusive(Check::Bucket, format!("only {summary}"));
    }
    CheckResult::new(Check::Bucket, summary, violations)
}

/// Says what is wrong with an operation that began during a fault, given all those on its key.
fn broken_rule(
    period: &FaultPeriod,
    operation: &Operation,
    on_key: &[&Operation],
) -> Option<&'static str> {
    if let Outcome::Ok(ObservedResponse::Used { version }) = operation.outcome {
        let older = on_key
            .iter()
            .filter(|other| may_add_version(other) && other.called < period.during.start);
        let is_blocked = period.blocks_uploads && operation.returned < period.during.end;
        return (is_blocked && version as usize > older.count())
            .then_some("new key material was used");
    }
    if !period.is_alone {
        return None;
    }
    if operation.action == Action::Encrypt {
        let was_used =
            on_key.iter().any(|other| is_encryption(other) && other.returned < operation.called);
        if was_used && BackupLoad::is_never_revoked(&operation.key) {
            return Some("an existing key stopped working");
        }
        if is_not_backed_up(operation) {
            return None;
        }
    }
    operation.outcome.is_failure().then_some("a request failed")
}

impl Evidence {
    fn add(&mut self, period: &FaultPeriod, operation: &Operation, on_key: &[&Operation]) {
        if is_encryption(operation) {
            self.existing_key_uses += 1;
            self.rotated_key_uses += usize::from(on_key.iter().any(|other| {
                other.action == Action::Rotate
                    && other.outcome.is_ok()
                    && (period.during.start..operation.called).contains(&other.called)
            }));
        }
        let is_revocation = operation.action.revokes_access()
            || matches!(operation.action, Action::Disable | Action::DisableVersion(_));
        self.revocations += usize::from(is_revocation && operation.outcome.is_ok());
        self.not_backed_up += usize::from(is_not_backed_up(operation));
    }
}

fn may_add_version(operation: &Operation) -> bool {
    matches!(operation.action, Action::Create | Action::Rotate)
        && !matches!(operation.outcome, Outcome::Refused(_))
}

fn is_encryption(operation: &Operation) -> bool {
    operation.action == Action::Encrypt && operation.outcome.is_ok()
}

fn is_not_backed_up(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Refused(code) if code == "not_backed_up")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{rejected, used};

    #[test]
    fn new_material_must_fail_and_nothing_else() {
        let done = || Outcome::Ok(ObservedResponse::Done);
        let correct = vec![
            Operation::new("permanent-old", Action::Create, 0..1, done()),
            Operation::new("permanent-old", Action::Encrypt, 2..3, used(1)),
            Operation::new("permanent-old", Action::Rotate, 11..12, done()),
            Operation::new("permanent-old", Action::Encrypt, 13..14, used(1)),
            Operation::new("permanent-new", Action::Create, 11..12, done()),
            Operation::new("permanent-new", Action::Encrypt, 13..14, rejected("not_backed_up")),
            Operation::new("other", Action::Disable, 11..12, done()),
            Operation::new("permanent-new", Action::Encrypt, 19..21, used(1)),
        ];
        for (index, outcome, verdict) in [
            (0, done(), Verdict::Passed),
            (3, used(2), Verdict::Violation),
            (3, rejected("not_backed_up"), Verdict::Violation),
            (4, Outcome::Unknown, Verdict::Violation),
            (5, used(1), Verdict::Violation),
            (5, rejected("internal"), Verdict::Violation),
            (6, rejected("not_backed_up"), Verdict::Violation),
            (2, rejected("wrong_state"), Verdict::Inconclusive),
            (5, rejected("not_found"), Verdict::Inconclusive),
            (6, rejected("wrong_state"), Verdict::Inconclusive),
        ] {
            let mut history = History(correct.clone());
            history.0[index].outcome = outcome;
            let period = FaultPeriod { during: 10..20, blocks_uploads: true, is_alone: true };
            let result = check_periods(&history, &[period], Vec::new());
            assert_eq!(result.verdict, verdict, "{:?}", history.0[index]);
        }
    }
}
