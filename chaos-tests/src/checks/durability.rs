//! Checks that the final reads, sent after all faults ended, show every acknowledged change (P2).

use std::collections::HashMap;

use super::revocation::{
    RevokedUse, is_access_denial, may_apply_after, uses_of_revoked_access, uses_of_revoked_key,
};
use super::{Check, CheckResult, Violation};
use crate::history::{Action, History, ObservedResponse, Operation, Outcome, Phase};
use crate::units::count;

/// Finds acknowledged changes that the cluster lost.
pub fn check(history: &History) -> CheckResult {
    let mut violations: Vec<_> = lost_revocations(uses_of_revoked_access(history)).collect();
    violations.extend(lost_access(history));
    let mut keys = 0;
    let mut changes = 0;
    let mut unread = 0;
    for (key, operations) in history.by_key() {
        let acknowledged =
            operations.iter().filter(|it| it.outcome.is_ok() && !it.action.is_read()).count();
        let mut reads = operations.iter().filter(|it| is_completed_final_read(it)).peekable();
        if reads.peek().is_some() && !has_unverified_version(&operations) {
            keys += 1;
            changes += acknowledged;
        } else if acknowledged > 0 && !key.starts_with("probe-") {
            // The keys that faults use to probe single nodes are not part of the workload.
            unread += 1;
        }
        violations.extend(
            lost_rotation(&operations)
                .or_else(|| {
                    reads.find_map(|read| Some(lost(contradicted(read, &operations)?, read)))
                })
                .or_else(|| lost_revocations(uses_of_revoked_key(&operations)).next()),
        );
    }
    if violations.is_empty() && changes == 0 {
        return CheckResult::inconclusive(Check::Durability, "no change was read back".into());
    }
    if violations.is_empty() && unread > 0 {
        let reason =
            format!("{} of {} keys were not read back", count(unread), count(keys + unread));
        return CheckResult::inconclusive(Check::Durability, reason);
    }
    let summary = format!("{} keys read back after {} changes", count(keys), count(changes));
    CheckResult::new(Check::Durability, summary, violations)
}

/// Whether every final decryption with some version failed, for example with `hsm_unavailable`. A
/// key can still be described after its material is lost, so a describe does not prove it intact.
fn has_unverified_version(operations: &[&Operation]) -> bool {
    let decrypts = operations.iter().filter(|it| {
        it.final_read && it.principal.is_none() && matches!(it.action, Action::Decrypt(_))
    });
    let mut failed = decrypts.clone().filter(|it| it.outcome.is_failure());
    failed.any(|failure| {
        !decrypts.clone().any(|it| it.action == failure.action && it.outcome.is_ok())
    })
}

fn lost_revocations(uses: Vec<RevokedUse<'_>>) -> impl Iterator<Item = Violation> {
    uses.into_iter().filter(|it| it.usage.final_read).filter_map(|it| it.violation())
}

/// Finds requests that were denied although their caller's access cannot have been revoked. The
/// cluster must then have lost a token or a role binding, or judged the request by an older state.
fn lost_access(history: &History) -> impl Iterator<Item = Violation> {
    let mut revoked_from = HashMap::new();
    for revocation in history.0.iter().filter(|it| it.action.revokes_access()) {
        if !matches!(revocation.outcome, Outcome::Refused(_)) {
            let time = revoked_from.entry(&revocation.principal).or_insert(revocation.called);
            *time = revocation.called.min(*time);
        }
    }
    let denials = history.0.iter().filter(|it| is_access_denial(&it.outcome));
    denials.filter_map(move |denial| {
        // A revocation names the principal that loses access, but an administrator sends it.
        let may_be_revoked = !denial.action.revokes_access()
            && revoked_from.get(&denial.principal).is_some_and(|time| *time <= denial.returned);
        (!may_be_revoked).then(|| Violation {
            message: format!(
                "A request to {} returned \"{}\", although its caller's access was not revoked.",
                denial.action, denial.outcome
            ),
            operations: vec![denial.clone()],
        })
    })
}

/// Finds a version number that was issued twice, or a primary version that went back. Later
/// rotations would hide both from the final reads.
fn lost_rotation(operations: &[&Operation]) -> Option<Violation> {
    let mut issued = HashMap::new();
    for write in operations.iter().filter(|it| matches!(it.action, Action::Create | Action::Rotate))
    {
        if let Some(first) = primary(write).and_then(|version| issued.insert(version, *write)) {
            return Some(lost(first, write));
        }
    }
    operations.iter().find_map(|later| {
        let seen = primary(later)?;
        let missed =
            issued.iter().filter(|(version, it)| **version > seen && it.returned < later.called);
        Some(lost(missed.min_by_key(|(version, _)| **version)?.1, later))
    })
}

/// Returns the acknowledged operation whose effect `read` should show but does not.
fn contradicted<'a>(read: &Operation, operations: &[&'a Operation]) -> Option<&'a Operation> {
    let mut earlier =
        operations.iter().copied().filter(|it| it.outcome.is_ok() && it.returned < read.called);
    let last_change =
        earlier.clone().filter(|it| phase_after(it.action).is_some()).max_by_key(|it| it.called);
    // The actions that may have been the last to take effect before the read.
    let since = |change: Option<&Operation>| {
        let time = change.map_or(0, |it| it.called);
        let possible = operations
            .iter()
            .filter(move |it| it.called <= read.returned && may_apply_after(it, time));
        possible.map(|it| it.action)
    };
    let mut phases = since(last_change).filter_map(phase_after);
    match (read.action, &read.outcome) {
        (_, Outcome::Ok(ObservedResponse::Key { phase, .. })) => {
            last_change.filter(|_| !phases.any(|it| it == *phase))
        }
        (Action::Decrypt(version), Outcome::Refused(code)) if code == "wrong_state" => {
            let enable = earlier
                .filter(|it| it.action == Action::EnableVersion(version))
                .max_by_key(|it| it.called);
            let may_be_disabled = phases.any(|it| it != Phase::Enabled)
                || since(enable).any(|it| it == Action::DisableVersion(version));
            enable
                .into_iter()
                .chain(last_change)
                .max_by_key(|it| it.called)
                .filter(|_| !may_be_disabled)
        }
        (
            Action::Decrypt(version),
            Outcome::Refused(_) | Outcome::Ok(ObservedResponse::Wrong(_)),
        ) => earlier.find(|it| primary(it) == Some(version)),
        (_, Outcome::Refused(code)) if code == "not_found" => earlier.next(),
        _ => None,
    }
}

fn phase_after(action: Action) -> Option<Phase> {
    match action {
        Action::Create | Action::Enable => Some(Phase::Enabled),
        Action::Disable | Action::CancelDestruction => Some(Phase::Disabled),
        Action::ScheduleDestruction => Some(Phase::DestructionScheduled),
        Action::Rotate
        | Action::EnableVersion(_)
        | Action::DisableVersion(_)
        | Action::Encrypt
        | Action::Decrypt(_)
        | Action::Describe
        | Action::RevokeToken
        | Action::RevokeBinding => None,
    }
}

/// The primary version that the operation's response shows.
fn primary(operation: &Operation) -> Option<u32> {
    match (operation.action, &operation.outcome) {
        (_, Outcome::Ok(ObservedResponse::Key { primary: version, .. }))
        | (Action::Encrypt, Outcome::Ok(ObservedResponse::Used { version })) => Some(*version),
        _ => None,
    }
}

fn is_completed_final_read(Operation { final_read, action, outcome, .. }: &Operation) -> bool {
    *final_read && action.is_read() && !outcome.is_failure() && !is_access_denial(outcome)
}

fn lost(change: &Operation, later: &Operation) -> Violation {
    let message = format!(
        "On {}, {} was acknowledged with \"{}\", but {} later returned \"{}\".",
        change.key, change.action, change.outcome, later.action, later.outcome
    );
    Violation { message, operations: vec![change.clone(), later.clone()] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict::{Inconclusive, Passed, Violation};
    use crate::checks::examples::{history_of, ok, rejected, used};

    #[test]
    fn a_key_that_is_described_but_never_decrypts_is_not_read_back() {
        for (last, verdict) in [(rejected("hsm_unavailable"), Inconclusive), (used(1), Passed)] {
            let mut history = history_of(&[
                (0, 1, Action::Create, ok(Phase::Enabled, 1)),
                (2, 3, Action::Describe, ok(Phase::Enabled, 1)),
                (4, 5, Action::Decrypt(1), rejected("hsm_unavailable")),
                (6, 7, Action::Decrypt(1), last),
            ]);
            history.0[1..].iter_mut().for_each(|read| read.final_read = true);
            assert_eq!(check(&history).verdict, verdict);
        }
    }

    #[test]
    fn only_a_revocation_explains_a_denial() {
        let done = Outcome::Ok(ObservedResponse::Done);
        for (caller, revoked_at, revocation, violations) in [
            (Some("a"), 3, done.clone(), 0),
            (Some("a"), 3, Outcome::Unknown, 0),
            (Some("a"), 3, rejected("no_leader"), 1),
            (Some("a"), 5, done.clone(), 1),
            (Some("b"), 3, done.clone(), 1),
            (None, 3, done, 1),
        ] {
            let mut history = history_of(&[
                (revoked_at, 9, Action::RevokeToken, revocation),
                (2, 4, Action::Encrypt, rejected("unauthenticated")),
            ]);
            history.0[0].principal = Some("a".into());
            history.0[1].principal = caller.map(Into::into);
            assert_eq!(check(&history).violation_count, violations, "{history:?}");
        }
    }

    #[test]
    fn final_reads_must_show_acknowledged_changes() {
        use Action::*;
        use Phase::*;
        for (change, response, read, result, verdict) in [
            (Rotate, ok(Enabled, 2), Describe, ok(Enabled, 2), Passed),
            (Rotate, ok(Enabled, 2), Describe, ok(Enabled, 1), Violation),
            (Rotate, ok(Enabled, 2), Rotate, ok(Enabled, 2), Violation),
            (Rotate, ok(Enabled, 2), Describe, rejected("not_found"), Violation),
            (Rotate, ok(Enabled, 2), Describe, rejected("no_leader"), Inconclusive),
            (Disable, ok(Disabled, 1), Describe, ok(Enabled, 1), Violation),
            (ScheduleDestruction, Outcome::Unknown, Describe, ok(Destroyed, 1), Violation),
            (Disable, Outcome::Unknown, Describe, ok(Enabled, 1), Passed),
            (Disable, ok(Disabled, 1), Decrypt(1), rejected("wrong_state"), Passed),
            (Encrypt, used(1), Decrypt(1), rejected("wrong_state"), Violation),
            (Encrypt, used(1), Decrypt(1), rejected("cryptographic_failure"), Violation),
            (DisableVersion(1), Outcome::Ok(ObservedResponse::Done), Encrypt, used(1), Violation),
        ] {
            let create = (0, 1, Create, ok(Enabled, 1));
            let mut history = history_of(&[create, (2, 3, change, response), (4, 5, read, result)]);
            history.0[2].final_read = true;
            assert_eq!(check(&history).verdict, verdict, "{history:?}");
        }
    }
}
