//! Checks that no cryptographic operation succeeds if it *started* after the revocation of its key,
//! key version or principal was acknowledged, unless the revocation may have been undone (P3).
//!
//! Unlike the linearizability check, this needs no search, so it never gives up.

use std::collections::HashMap;

use super::{Check, CheckResult, Violation};
use crate::history::{Action, History, Nanos, ObservedResponse, Operation, Outcome};
use crate::units::count;

/// A cryptographic operation that the cluster had to deny, and the reason.
pub(super) struct RevokedUse<'a> {
    revocation: &'a Operation,
    pub(super) usage: &'a Operation,
}

/// Finds cryptographic operations that succeeded after a revocation.
pub fn check(history: &History) -> CheckResult {
    let of_keys: Vec<_> =
        history.by_key().values().flat_map(|it| uses_of_revoked_key(it)).collect();
    let of_access = uses_of_revoked_access(history);
    if of_keys.is_empty() && of_access.is_empty() {
        return CheckResult::inconclusive(Check::Revocation, "no use followed a revocation".into());
    }
    let keys = count(of_keys.len());
    let access = count(of_access.len());
    let summary = format!("{keys} uses of revoked keys, {access} with revoked access");
    let violations = of_keys.iter().chain(&of_access).filter_map(RevokedUse::violation).collect();
    CheckResult::new(Check::Revocation, summary, violations)
}

impl RevokedUse<'_> {
    pub(super) fn violation(&self) -> Option<Violation> {
        let Self { revocation, usage } = *self;
        matches!(usage.outcome, Outcome::Ok(_)).then(|| Violation {
            message: format!(
                "On {}, {} succeeded although it started after {} was acknowledged.",
                usage.key, usage.action, revocation.action
            ),
            operations: vec![revocation.clone(), usage.clone()],
        })
    }
}

pub(super) fn uses_of_revoked_access(history: &History) -> Vec<RevokedUse<'_>> {
    let mut earliest = HashMap::new();
    for operation in &history.0 {
        if let (Action::RevokeToken | Action::RevokeBinding, Outcome::Ok(_), Some(principal)) =
            (operation.action, &operation.outcome, &operation.principal)
        {
            let first = earliest.entry(principal).or_insert(operation);
            *first = std::cmp::min_by_key(*first, operation, |it| it.returned);
        }
    }
    let uses = history.0.iter().filter(|it| is_completed_use(it));
    uses.filter_map(|usage| {
        let revocation = *earliest.get(usage.principal.as_ref()?)?;
        (revocation.returned < usage.called).then_some(RevokedUse { revocation, usage })
    })
    .collect()
}

/// Returns the uses that had to be denied, given the operations on one key.
pub(super) fn uses_of_revoked_key<'a>(operations: &[&'a Operation]) -> Vec<RevokedUse<'a>> {
    let writes: Vec<_> = operations.iter().copied().filter(|it| !it.action.is_read()).collect();
    let revocations: Vec<_> =
        writes.iter().filter_map(|it| Some((*it, in_force_until(it, &writes)?))).collect();
    // A use that failed authorization never reached the check of the key's state.
    let uses =
        operations.iter().filter(|it| is_completed_use(it) && !is_access_denial(&it.outcome));
    uses.filter_map(|usage| {
        let (revocation, _) = revocations.iter().rfind(|(revocation, until)| {
            revocation.returned < usage.called
                && usage.returned < *until
                && covers(revocation.action, usage)
        })?;
        Some(RevokedUse { revocation, usage })
    })
    .collect()
}

/// Returns the earliest time at which `revocation` may have been undone, or `None` if it is not an
/// acknowledged revocation.
fn in_force_until(revocation: &Operation, writes: &[&Operation]) -> Option<Nanos> {
    let undone_by: &[Action] = match (revocation.action, &revocation.outcome) {
        // Cancelling a destruction leaves the key disabled.
        (Action::Disable | Action::CancelDestruction, Outcome::Ok(_)) => &[Action::Enable],
        (Action::ScheduleDestruction, Outcome::Ok(_)) => {
            &[Action::CancelDestruction, Action::Enable]
        }
        (Action::DisableVersion(version), Outcome::Ok(_)) => &[Action::EnableVersion(version)],
        _ => return None,
    };
    Some(undone_by.iter().fold(revocation.called, |time, action| {
        let steps = writes.iter().filter(|it| it.action == *action && may_apply_after(it, time));
        steps.map(|it| it.called.max(time)).min().unwrap_or(Nanos::MAX)
    }))
}

/// Whether a write may have taken effect at `time` or later.
pub(super) fn may_apply_after(write: &Operation, time: Nanos) -> bool {
    match write.outcome {
        Outcome::Ok(_) => write.returned >= time,
        Outcome::Unknown => true,
        Outcome::Refused(_) => false,
    }
}

pub(super) fn covers(revocation: Action, usage: &Operation) -> bool {
    let Action::DisableVersion(version) = revocation else { return true };
    usage.action == Action::Decrypt(version)
        || usage.outcome == Outcome::Ok(ObservedResponse::Used { version })
}

fn is_completed_use(operation: &Operation) -> bool {
    operation.action.is_crypto_operation() && !operation.outcome.is_failure()
}

pub(super) fn is_access_denial(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused(code) if code == "unauthenticated" || code == "forbidden")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{history_of, rejected, used};

    #[test]
    fn a_revoked_principal_must_be_denied() {
        for (principal, called, outcome, verdict) in [
            ("a", 4, rejected("unauthenticated"), Verdict::Passed),
            ("a", 4, used(1), Verdict::Violation),
            ("a", 3, used(1), Verdict::Inconclusive),
            ("b", 4, used(1), Verdict::Inconclusive),
            ("a", 4, rejected("no_leader"), Verdict::Inconclusive),
        ] {
            let revoke = (2, 3, Action::RevokeToken, Outcome::Ok(ObservedResponse::Done));
            let mut history = history_of(&[revoke, (called, 9, Action::Encrypt, outcome)]);
            history.0[0].principal = Some("a".into());
            history.0[1].principal = Some(principal.into());
            assert_eq!(check(&history).verdict, verdict, "{history:?}");
        }
    }
}
