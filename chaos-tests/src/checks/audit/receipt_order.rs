//! Finds uses of a revoked key, or by a revoked principal, from the order of their receipts.
//!
//! Call and return times cannot order a use and a revocation that overlap. Their receipts can,
//! because the audit log records operations in the order in which they took effect.

use std::collections::HashMap;

use super::{Receipt, violation};
use crate::checks::Violation;
use crate::checks::revocation::covers;
use crate::history::{Action, History, Operation, Outcome};

/// Returns the successful uses whose receipt lies between a revocation and its undoing.
pub(super) fn uses_while_revoked(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    for operations in history.by_key().into_values() {
        let may_change =
            |it: &&Operation| !it.action.is_read() && !matches!(it.outcome, Outcome::Refused(_));
        let writes: Vec<_> = operations.iter().copied().filter(may_change).collect();
        for usage in
            operations.iter().filter(|it| it.action.is_crypto_operation() && it.outcome.is_ok())
        {
            if let Some(revocation) = writes.iter().rfind(|it| forbids(it, usage, &writes)) {
                let message = format!(
                    "On {}, {} succeeded although its audit record follows that of {}.",
                    usage.key, usage.action, revocation.action
                );
                violations.push(violation(message, &[revocation, usage]));
            }
        }
    }
    violations
}

/// Returns the successful uses whose receipt follows the revocation of their principal's access.
/// The receipts must be in log order.
pub(super) fn uses_without_access(receipts: &[Receipt<'_>]) -> Vec<Violation> {
    let mut revocations = HashMap::new();
    let mut violations = Vec::new();
    for &(index, operation) in receipts.iter().filter(|(_, it)| it.outcome.is_ok()) {
        let Some(principal) = &operation.principal else { continue };
        if operation.action.revokes_access() {
            revocations.entry(principal).or_insert(operation);
        } else if let Some(&revocation) = revocations.get(principal) {
            let message = format!(
                "On {}, {} succeeded although its audit record {index} follows the revocation of \
                 {principal}.",
                operation.key, operation.action
            );
            violations.push(violation(message, &[revocation, operation]));
        }
    }
    violations
}

/// Whether `write` is a revocation that was certainly in force when `usage` took effect.
fn forbids(write: &Operation, usage: &Operation, writes: &[&Operation]) -> bool {
    let undo = if let Action::DisableVersion(version) = write.action {
        Action::EnableVersion(version)
    } else if matches!(write.action, Action::Disable | Action::ScheduleDestruction) {
        Action::Enable
    } else {
        return false;
    };
    let mut undos = writes.iter().filter(|it| it.action == undo);
    covers(write.action, usage)
        && precedes(write, usage)
        && undos.all(|undo| precedes(undo, write) || precedes(usage, undo))
}

/// Whether `first` certainly took effect before `second`.
fn precedes(first: &Operation, second: &Operation) -> bool {
    let exact = second.receipt.filter(|_| second.outcome.is_ok() && !second.replayed);
    let by_receipt = first.receipt.zip(exact).is_some_and(|(first, second)| first < second);
    first.outcome.is_ok() && (first.returned < second.called || by_receipt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::examples::{history_of, ok, used};
    use crate::history::Phase;

    #[test]
    fn receipts_order_overlapping_operations() {
        for (decrypt_receipt, is_enable_replayed, violations) in
            [(1, false, 0), (3, false, 1), (5, false, 0), (3, true, 0)]
        {
            let mut history = history_of(&[
                (0, 9, Action::Disable, ok(Phase::Disabled, 1)),
                (0, 9, Action::Enable, ok(Phase::Enabled, 1)),
                (0, 9, Action::Decrypt(1), used(1)),
            ]);
            for (operation, receipt) in history.0.iter_mut().zip([2, 4, decrypt_receipt]) {
                operation.receipt = Some(receipt);
            }
            (history.0[1].attempts, history.0[1].replayed) = (2, is_enable_replayed);
            assert_eq!(uses_while_revoked(&history).len(), violations, "{history:?}");
        }
    }
}
