//! Decides whether a run tested enough for the absence of violations to mean something.

use super::{Check, CheckResult};
use crate::history::{History, Nanos, Outcome};
use crate::report::FaultRecord;
use crate::scenario::RequiredCoverage;
use crate::units;

/// Checks the load until `healed_at`, when the last fault had ended, and the faults.
pub fn check(
    required: RequiredCoverage,
    history: &History,
    healed_at: Nanos,
    faults: &[FaultRecord],
) -> CheckResult {
    let under_faults = history.0.iter().filter(|operation| operation.returned <= healed_at);
    let successes = under_faults.filter(|it| matches!(it.outcome, Outcome::Ok(_))).count();
    let rate = successes as u64 * 1_000_000_000 / healed_at.max(1);
    let on_leader = faults.iter().filter(|fault| fault.hit_leader).count();
    let not_run = faults.iter().filter(|fault| fault.not_run.is_some()).count();
    let (RequiredCoverage { min_rate, min_leader_faults }, total) =
        (required, units::count_of(faults.len(), "fault"));
    let reason = if not_run > 0 {
        format!("{not_run} of {total} did not run")
    } else if rate < min_rate.into() {
        format!("{rate} successes per second, but min_rate is {min_rate}")
    } else if on_leader < min_leader_faults {
        format!("{on_leader} of {total} hit a leader, but min_leader_faults is {min_leader_faults}")
    } else {
        let summary = format!("{rate} successes per second; {on_leader} of {total} hit a leader");
        return CheckResult::new(Check::Coverage, summary, Vec::new());
    };
    CheckResult::inconclusive(Check::Coverage, reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{history_of, rejected, used};
    use crate::history::Action;
    use crate::report::FaultCategory;

    #[test]
    fn too_little_load_or_a_missed_fault_is_inconclusive() {
        for (outcome, hit_leader, not_run, verdict) in [
            (used(1), true, None, Verdict::Passed),
            (rejected("no_leader"), true, None, Verdict::Inconclusive),
            (used(1), false, None, Verdict::Inconclusive),
            (used(1), true, Some("needs root".into()), Verdict::Inconclusive),
        ] {
            let history = history_of(&vec![(0, 1, Action::Encrypt, outcome); 10]);
            let fault = FaultRecord {
                kind: "kill".into(),
                category: FaultCategory::Process,
                description: "kill".into(),
                nodes: vec![0],
                hit_leader,
                planned: 0,
                started: 0,
                ended: 1,
                not_run,
                observations: Vec::new(),
            };
            let result = check(RequiredCoverage::default(), &history, 1_000_000_000, &[fault]);
            assert_eq!(result.verdict, verdict, "{}", result.summary);
        }
    }
}
