//! P4: corrupt data is never treated as missing or as older data.
//!
//! A node need not notice damage to bytes that it no longer uses. The tool therefore makes each
//! corrupted node leader. Unnoticed damage is a violation if clients then get wrong results, if
//! the replicas diverge, or if the scenario says that the damage hits data in use.

use super::{Check, CheckResult, Verdict, Violation};
use crate::history::Nanos;

/// One corruption of a node's files.
#[derive(Clone, Debug)]
pub struct CorruptionRecord {
    pub fault: String,
    pub at: Nanos,
    /// Whether the node repaired the damage, reported it or refused to run.
    pub detected: bool,
    pub must_be_detected: bool,
}

/// `others` must include the results of the linearizability, durability and digest checks.
pub fn check(corruptions: &[CorruptionRecord], others: &[CheckResult]) -> CheckResult {
    if corruptions.is_empty() {
        return CheckResult::not_applicable(Check::Corruption, "no file was corrupted".into());
    }
    let evidence = others.iter().filter(|result| {
        matches!(result.id, Check::Linearizability | Check::Durability | Check::Digests)
    });
    let undetected: Vec<_> = corruptions.iter().filter(|it| !it.detected).collect();
    let violations: Vec<_> = undetected
        .iter()
        .filter_map(|CorruptionRecord { fault, at, must_be_detected, .. }| {
            if *must_be_detected {
                return Some(format!("{fault} went unnoticed, although it hit data in use").into());
            }
            let mut wrong = evidence.clone().flat_map(|result| &result.violations);
            let later = wrong.find(|it| it.operations.last().is_none_or(|it| it.returned > *at))?;
            let message = format!("{fault} went unnoticed, and: {}", later.message);
            Some(Violation { message, ..later.clone() })
        })
        .collect();
    let total = corruptions.len();
    let detected = corruptions.len() - undetected.len();
    let summary = format!("nodes detected {detected} of {total} corruptions");
    let doubt = if evidence.clone().any(|result| result.verdict > Verdict::Passed) {
        Some("but the checks of the data did not pass")
    } else {
        (detected == 0).then_some("so the damage may have hit only unused data")
    };
    match doubt {
        Some(doubt) if violations.is_empty() => {
            CheckResult::inconclusive(Check::Corruption, format!("{summary}, {doubt}"))
        }
        _ => CheckResult::new(Check::Corruption, summary, violations),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnoticed_damage_is_a_violation_if_replicas_diverge() {
        for (detected, must_be_detected, divergences, verdict) in [
            (&[][..], false, 1, Verdict::NotApplicable),
            (&[true, false], false, 0, Verdict::Passed),
            (&[true, false], true, 0, Verdict::Violation),
            (&[false], false, 0, Verdict::Inconclusive),
            (&[true], false, 1, Verdict::Inconclusive),
            (&[true, false], false, 1, Verdict::Violation),
        ] {
            let record = |&detected| CorruptionRecord {
                fault: String::new(),
                at: 0,
                detected,
                must_be_detected,
            };
            let records: Vec<_> = detected.iter().map(record).collect();
            let violations = vec![String::new().into(); divergences];
            let digests = CheckResult::new(Check::Digests, String::new(), violations);
            assert_eq!(check(&records, &[digests]).verdict, verdict, "{detected:?}");
        }
    }
}
