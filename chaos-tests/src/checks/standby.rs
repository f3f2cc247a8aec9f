//! Checks that a recovery from a standby loses only what was acknowledged within the reported lag.

use std::time::Duration;

use super::{Check, CheckResult, Violation};
use crate::history::{Nanos, ObservedResponse, Outcome};
use crate::units::{count, duration};

/// With fewer keys before the reported lag, an exaggerated lag could pass.
pub const KEYS_MIN: usize = 20;

/// The lag of a standby, as the cluster status reported it.
#[derive(Clone, Copy, Debug)]
pub struct ReportedLag {
    pub requested_at: Nanos,
    pub seconds: u64,
}

/// A key that the lost cluster acknowledged.
#[derive(Clone, Debug)]
pub struct KeyAfterRecovery {
    pub name: String,
    pub acknowledged_at: Nanos,
    /// The result of decrypting one of its old ciphertexts on the recovered cluster.
    pub decryption: Outcome,
}

/// Passes only if the standby really lagged, which a lost key proves.
pub fn check(lag: ReportedLag, keys: &[KeyAfterRecovery]) -> CheckResult {
    let ReportedLag { requested_at, seconds } = lag;
    let cutoff = requested_at.saturating_sub(seconds.saturating_mul(1_000_000_000));
    let required = keys.iter().filter(|key| key.acknowledged_at < cutoff).count();
    let age = |time| duration(Duration::from_nanos(requested_at.saturating_sub(time)));
    let mut violations = Vec::new();
    let mut lost_at = Vec::new();
    for KeyAfterRecovery { name, acknowledged_at, decryption } in keys {
        if matches!(decryption, Outcome::Ok(ObservedResponse::Used { .. })) {
            continue;
        }
        // A wrong plaintext is never acceptable.
        if *acknowledged_at < cutoff || decryption.is_ok() {
            violations.push(Violation::from(format!(
                "The key {name} was acknowledged {} before the status reported a lag of \
                 {seconds} s, but decrypting with it gives `{decryption}`.",
                age(*acknowledged_at)
            )));
        }
        if !decryption.is_failure() {
            lost_at.push(*acknowledged_at);
        }
    }
    let oldest_loss = lost_at.iter().copied().min().unwrap_or(requested_at);
    if violations.is_empty() && required < KEYS_MIN {
        let reason = format!("only {required} keys are older than the lag of {seconds} s");
        return CheckResult::inconclusive(Check::Standby, reason);
    }
    if violations.is_empty() && oldest_loss >= requested_at {
        return CheckResult::inconclusive(Check::Standby, "the standby did not lag".into());
    }
    let summary = format!(
        "{} keys are older than the reported lag of {seconds} s; {} were lost, the oldest \
         acknowledged {} before the report",
        count(required),
        count(lost_at.len()),
        age(oldest_loss)
    );
    CheckResult::new(Check::Standby, summary, violations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{rejected, used};

    #[test]
    fn only_a_real_loss_within_the_reported_lag_passes() {
        const SECOND: Nanos = 1_000_000_000;
        let key = |second, decryption| KeyAfterRecovery {
            name: "k".into(),
            acknowledged_at: second * SECOND,
            decryption,
        };
        for (seconds, newest, verdict) in [
            (3, rejected("not_found"), Verdict::Passed),
            (2, rejected("not_found"), Verdict::Violation),
            (3, Outcome::Ok(ObservedResponse::Wrong(String::new())), Verdict::Violation),
            (u64::MAX, rejected("not_found"), Verdict::Inconclusive),
            (3, used(1), Verdict::Inconclusive),
            (3, Outcome::Unknown, Verdict::Inconclusive),
        ] {
            let mut keys = vec![key(1, used(1)); KEYS_MIN];
            keys.push(key(7, newest));
            let result = check(ReportedLag { requested_at: 10 * SECOND, seconds }, &keys);
            assert_eq!(result.verdict, verdict, "{}", result.summary);
        }
    }
}
