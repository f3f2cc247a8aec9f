//! Checks that no cryptographic operation succeeds if it *started* after its key's revocation was
//! acknowledged, unless the revocation may have been undone in between.
//!
//! This is weaker than the linearizability checker, because it ignores errors, version numbers and
//! key creation. It needs no search, so it handles histories of any length.

use std::fmt;

use crate::history::{Action, History, Nanos, Operation, Outcome};

/// A cryptographic operation that succeeded although its key had been revoked.
#[derive(Clone, Debug, PartialEq)]
pub struct StaleOperation {
    pub revocation: Operation,
    pub usage: Operation,
}

/// The result of the revocation check. The counts let a test confirm that the check was not
/// vacuous.
#[derive(Debug, Default)]
pub struct RevocationReport {
    pub revocations: usize,
    /// The number of cryptographic operations started after their key's revocation was
    /// acknowledged.
    pub probes: usize,
    /// The shortest time between a revocation's acknowledgement and the start of a cryptographic
    /// operation on the revoked key.
    pub earliest: Option<Nanos>,
    pub stale: Vec<StaleOperation>,
}

/// Finds cryptographic operations that succeeded after their key was revoked.
pub fn check(history: &History) -> RevocationReport {
    let mut report = RevocationReport::default();
    for operations in history.by_key().values() {
        check_key(operations, &mut report);
    }
    report
}

fn check_key(operations: &[&Operation], report: &mut RevocationReport) {
    let uses: Vec<_> =
        operations.iter().filter(|operation| operation.action.is_crypto_operation()).collect();
    for revocation in operations {
        if !matches!(revocation.outcome, Outcome::Ok(_)) || !revokes_anything(revocation.action) {
            continue;
        }
        report.revocations += 1;
        let lifts: Vec<_> = operations
            .iter()
            .filter(|lift| {
                may_have_happened(&lift.outcome) && lifts(lift.action, revocation.action)
            })
            .collect();
        for usage in &uses {
            if usage.called <= revocation.returned || !revokes(revocation.action, usage) {
                continue;
            }
            report.probes += 1;
            let after = usage.called - revocation.returned;
            report.earliest = Some(report.earliest.map_or(after, |least| least.min(after)));
            let excused = lifts.iter().any(|lift| {
                // A request to undo the revocation whose outcome is unknown may take effect at any
                // later time, so it counts even if it was sent before the revocation.
                let ended = lift.outcome == Outcome::Unknown || lift.returned > revocation.called;
                ended && lift.called < usage.returned
            });
            if matches!(usage.outcome, Outcome::Ok(_)) && !excused {
                report.stale.push(StaleOperation {
                    revocation: (*revocation).clone(),
                    usage: (**usage).clone(),
                });
            }
        }
    }
}

fn may_have_happened(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) | Outcome::Unknown => true,
        Outcome::Refused(_) => false,
    }
}

fn revokes_anything(action: Action) -> bool {
    matches!(action, Action::Disable | Action::ScheduleDestruction | Action::DisableVersion(_))
}

fn revokes(revocation: Action, usage: &Operation) -> bool {
    match revocation {
        Action::Disable | Action::ScheduleDestruction => true,
        // When a single key version is disabled, only decrypts are checked. Which version an
        // encrypt uses depends on earlier rotations, and only the linearizability checker tracks
        // those.
        Action::DisableVersion(version) => usage.action == Action::Decrypt(version),
        Action::Create
        | Action::Rotate
        | Action::Enable
        | Action::CancelDestruction
        | Action::EnableVersion(_)
        | Action::Encrypt
        | Action::Decrypt(_)
        | Action::Describe => false,
    }
}

fn lifts(lift: Action, revocation: Action) -> bool {
    match revocation {
        Action::Disable => lift == Action::Enable,
        // Treat a key as usable again once its destruction is cancelled. In reality it must also be
        // enabled, but this simplification cannot cause a false alarm.
        Action::ScheduleDestruction => lift == Action::CancelDestruction,
        Action::DisableVersion(version) => lift == Action::EnableVersion(version),
        Action::Create
        | Action::Rotate
        | Action::Enable
        | Action::CancelDestruction
        | Action::EnableVersion(_)
        | Action::Encrypt
        | Action::Decrypt(_)
        | Action::Describe => false,
    }
}

impl fmt::Display for RevocationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { revocations, probes, earliest, stale } = self;
        let earliest = earliest.unwrap_or_default() / 1000;
        write!(
            f,
            "{revocations} revocations, {probes} uses called after one (earliest {earliest} us \
             after): {} stale",
            stale.len()
        )?;
        for StaleOperation { revocation, usage } in stale {
            write!(f, "\n  {revocation:?}\n    did not stop {usage:?}")?;
        }
        Ok(())
    }
}
