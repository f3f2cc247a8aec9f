//! Finds uses of a revoked key by the order of their receipts.
//!
//! Call and return times cannot order a use and a revocation that overlap. Their receipts can,
//! because the audit log records operations in the order in which they took effect.

use super::violation;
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
    // A retried write can have the receipt of a replay, which is later than the write's effect.
    let exact = second
        .receipt
        .filter(|_| second.outcome.is_ok() && (second.attempts == 1 || second.action.is_read()));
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
        for (decrypt_receipt, enable_attempts, violations) in
            [(1, 1, 0), (3, 1, 1), (5, 1, 0), (3, 2, 0)]
        {
            let mut history = history_of(&[
                (0, 9, Action::Disable, ok(Phase::Disabled, 1)),
                (0, 9, Action::Enable, ok(Phase::Enabled, 1)),
                (0, 9, Action::Decrypt(1), used(1)),
            ]);
            for (operation, receipt) in history.0.iter_mut().zip([2, 4, decrypt_receipt]) {
                operation.receipt = Some(receipt);
            }
            history.0[1].attempts = enable_attempts;
            assert_eq!(uses_while_revoked(&history).len(), violations, "{history:?}");
        }
    }
}
