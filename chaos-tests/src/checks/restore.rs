//! Checks that a cluster that was restored after a total loss decrypts every acknowledged
//! ciphertext, and keeps every revocation that was acknowledged five seconds before the loss (P9).

use std::collections::BTreeSet;
use std::time::Duration;

use super::revocation::is_access_denial;
use super::{Check, CheckResult, Violation};
use crate::history::{Action, Nanos, ObservedResponse, Operation, Outcome, Phase};
use crate::units::{count, duration};

/// A revocation may be lost if it was acknowledged less than this time before the loss.
const REVOCATION_LAG_MAX: Duration = Duration::from_secs(5);
/// The number of used key versions below which the check is inconclusive.
const VERSIONS_MIN: usize = 20;

/// How the restored cluster responded.
#[derive(Clone, Debug, Default)]
pub struct RestoredData {
    /// For each acknowledged ciphertext, its key and version, and the result of decrypting it.
    pub decryptions: Vec<(String, Outcome)>,
    /// Like `decryptions`, for the ciphertexts of a workload that ended before the nodes were
    /// destroyed. They do not count towards `VERSIONS_MIN`, because they do not show that the
    /// newest key versions were backed up.
    pub earlier_decryptions: Vec<(String, Outcome)>,
    /// Each revocation, with the description of its key, or with the result of decrypting with its
    /// key version or as its principal.
    pub revocations: Vec<(Operation, Outcome)>,
    /// How many principals that were never revoked can decrypt.
    pub working_principals: usize,
}

/// Checks the responses of a cluster whose predecessor was destroyed at `lost_at`.
pub fn check(lost_at: Nanos, data: &RestoredData) -> CheckResult {
    let mut violations = Vec::new();
    let decryptions = || data.decryptions.iter().chain(&data.earlier_decryptions);
    for (version, outcome) in decryptions() {
        if !matches!(outcome, Outcome::Ok(ObservedResponse::Used { .. })) {
            violations.push(Violation::from(format!(
                "Decrypting an acknowledged ciphertext of {version} gives `{outcome}`."
            )));
        }
    }
    let mut required = Vec::new();
    let mut oldest_loss = None;
    for (revocation, outcome) in &data.revocations {
        if !revocation.outcome.is_ok() {
            continue;
        }
        let age = Duration::from_nanos(lost_at.saturating_sub(revocation.returned));
        let is_required = age >= REVOCATION_LAG_MAX;
        required.extend(is_required.then_some(revocation.action));
        if is_in_force(revocation.action, outcome) {
            continue;
        }
        oldest_loss = oldest_loss.max(Some(age));
        violations.extend(is_required.then(|| Violation {
            message: format!(
                "`{}` was acknowledged {} before the loss, but the restored cluster responds \
                 with `{outcome}`.",
                revocation.action,
                duration(age)
            ),
            operations: vec![revocation.clone()],
        }));
    }
    let recent_versions = count_versions(data.decryptions.iter());
    if violations.is_empty()
        && let Some(reason) = missing_evidence(recent_versions, &required, data.working_principals)
    {
        return CheckResult::inconclusive(Check::Restore, reason);
    }
    let summary = format!(
        "{} ciphertexts of {} key versions, {} revocations older than 5 s; oldest lost revocation: {}",
        count(decryptions().count()),
        count(count_versions(decryptions())),
        count(required.len()),
        oldest_loss.map_or_else(|| "none".into(), duration)
    );
    CheckResult::new(Check::Restore, summary, violations)
}

fn count_versions<'a>(decryptions: impl Iterator<Item = &'a (String, Outcome)>) -> usize {
    decryptions.map(|(version, _)| version).collect::<BTreeSet<_>>().len()
}

fn is_in_force(revocation: Action, outcome: &Outcome) -> bool {
    match (revocation, outcome) {
        (Action::Disable, Outcome::Ok(ObservedResponse::Key { phase, .. })) => {
            *phase == Phase::Disabled
        }
        (Action::ScheduleDestruction, Outcome::Ok(ObservedResponse::Key { phase, .. })) => {
            *phase == Phase::DestructionScheduled
        }
        (Action::DisableVersion(_), Outcome::Refused(code)) => code == "wrong_state",
        _ => revocation.revokes_access() && is_access_denial(outcome),
    }
}

fn missing_evidence(versions: usize, required: &[Action], principals: usize) -> Option<String> {
    if versions < VERSIONS_MIN {
        return Some(format!("only {versions} key versions were used, fewer than {VERSIONS_MIN}"));
    }
    if principals == 0 {
        return Some("no restored principal works, so the denials prove nothing".into());
    }
    missing_revocation(required)
        .map(|kind| format!("no {kind} was revoked at least 5 s before the loss"))
}

/// Returns a kind of object that none of `actions` revokes.
pub fn missing_revocation(actions: &[Action]) -> Option<&'static str> {
    let kinds = [
        (
            "key",
            actions.contains(&Action::Disable) || actions.contains(&Action::ScheduleDestruction),
        ),
        ("key version", actions.iter().any(|action| matches!(action, Action::DisableVersion(_)))),
        ("token", actions.contains(&Action::RevokeToken)),
        ("role binding", actions.contains(&Action::RevokeBinding)),
    ];
    kinds.into_iter().find(|(_, was_revoked)| !was_revoked).map(|(kind, _)| kind)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;
    use crate::checks::examples::{rejected, used};

    #[test]
    fn only_recent_revocations_may_be_lost() {
        const LOST_AT: Nanos = 5_000_000_000;
        let done =
            |action, at| Operation::new("k", action, 0..at, Outcome::Ok(ObservedResponse::Done));
        let key = |phase| Outcome::Ok(ObservedResponse::Key { phase, primary: 1 });
        let intact = RestoredData {
            decryptions: (0..VERSIONS_MIN).map(|number| (number.to_string(), used(1))).collect(),
            earlier_decryptions: vec![("earlier".into(), used(1))],
            revocations: vec![
                (done(Action::Disable, 0), key(Phase::Disabled)),
                (done(Action::DisableVersion(1), 0), rejected("wrong_state")),
                (done(Action::RevokeToken, 0), rejected("unauthenticated")),
                (done(Action::RevokeBinding, 0), rejected("forbidden")),
                (done(Action::RevokeToken, 1), used(1)),
            ],
            working_principals: 1,
        };
        let verdict = |change: &dyn Fn(&mut RestoredData)| {
            let mut data = intact.clone();
            change(&mut data);
            check(LOST_AT, &data).verdict
        };
        assert_eq!(verdict(&|_| {}), Verdict::Passed);
        assert_eq!(
            verdict(&|data| data.decryptions[0].1 = rejected("not_found")),
            Verdict::Violation
        );
        assert_eq!(
            verdict(&|data| data.earlier_decryptions[0].1 = rejected("not_found")),
            Verdict::Violation
        );
        assert_eq!(verdict(&|data| data.decryptions.truncate(1)), Verdict::Inconclusive);
        assert_eq!(
            verdict(&|data| data.earlier_decryptions = data.decryptions.split_off(1)),
            Verdict::Inconclusive
        );
        assert_eq!(verdict(&|data| data.working_principals = 0), Verdict::Inconclusive);
        for (index, undone) in [key(Phase::Enabled), used(1), used(1), used(1)].iter().enumerate() {
            assert_eq!(
                verdict(&|data| data.revocations[index].1 = undone.clone()),
                Verdict::Violation
            );
            assert_eq!(
                verdict(&|data| drop(data.revocations.remove(index))),
                Verdict::Inconclusive
            );
        }
    }
}
