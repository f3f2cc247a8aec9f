//! P6: every acknowledged operation has exactly one audit record.
//!
//! An operation is matched to its record by its receipt: the audit log index in the
//! `X-Strongroom-Audit` response header.

mod comparison;
mod download;
mod receipt_order;
mod revocations;
#[cfg(test)]
mod tests;

use client::Client;
use wire::ServeOn;

use self::comparison::LogComparison;
use super::acme::Certificates;
use super::{Check, CheckResult, Violation};
use crate::history::{Action, History, Operation, Outcome};
use crate::units::count;

/// Compares the cluster's whole audit log with the history. `progress` receives the number of
/// records read so far and the size of the log.
pub async fn check(
    client: &Client,
    history: &History,
    certificates: &Certificates,
    serve_on: ServeOn,
    progress: impl Fn(u64, u64),
) -> CheckResult {
    let mut comparison = LogComparison::new(history);
    comparison.unrecorded_serials =
        certificates.issued.iter().map(|certificate| &*certificate.serial).collect();
    let last_receipt = history.0.iter().filter_map(|operation| operation.receipt).max();
    match download::each_record(client, last_receipt, |leaf| comparison.push(leaf), progress).await
    {
        Ok(()) if serve_on == ServeOn::Any && comparison.computed_by_followers == 0 => {
            comparison.abandon("`serve_on` is `any`, but no follower computed an operation".into())
        }
        Ok(()) => comparison.finish(),
        Err(error) => comparison.abandon(error.to_string()),
    }
}

/// The part of [`check`] that needs no cluster: every success has its own receipt, and the order
/// of the receipts agrees with real time and with the revocations of keys and of access.
pub fn check_receipts(history: &History) -> CheckResult {
    let (receipts, mut violations) = sorted_receipts(history);
    violations.extend(receipt_order::uses_while_revoked(history));
    let summary = format!("{} receipts, checked without the audit log", count(receipts.len()));
    conclude(&receipts, summary, violations)
}

/// An audit log index and the operation whose response carried it.
type Receipt<'a> = (u64, &'a Operation);

/// Returns the receipts in log order, and the violations that they show by themselves.
fn sorted_receipts(history: &History) -> (Vec<Receipt<'_>>, Vec<Violation>) {
    let mut receipts = Vec::new();
    let mut violations = Vec::new();
    for operation in &history.0 {
        // A describe has no receipt, because the server audits it after it responds.
        let needs_receipt =
            matches!(operation.outcome, Outcome::Ok(_)) && operation.action != Action::Describe;
        match operation.receipt {
            Some(index) => receipts.push((index, operation)),
            None if needs_receipt => {
                violations
                    .push(violation("A successful operation has no receipt.".into(), &[operation]));
            }
            None => {}
        }
    }
    receipts.sort_by_key(|(index, _)| *index);
    let mut last_called: Option<&Operation> = None;
    for (&(previous_index, previous), &(index, operation)) in
        receipts.iter().zip(receipts.iter().skip(1))
    {
        let latest = last_called.filter(|last| last.called > previous.called).unwrap_or(previous);
        last_called = Some(latest);
        if index == previous_index {
            let message = format!("Two operations share audit record {index}.");
            violations.push(violation(message, &[previous, operation]));
        } else if operation.returned < latest.called {
            let message = format!("Audit record {index} follows the record of a later operation.");
            violations.push(violation(message, &[latest, operation]));
        }
    }
    violations.extend(receipt_order::uses_without_access(&receipts));
    (receipts, violations)
}

fn conclude(receipts: &[Receipt<'_>], summary: String, violations: Vec<Violation>) -> CheckResult {
    if receipts.is_empty() && violations.is_empty() {
        return CheckResult::inconclusive(Check::Audit, "no operation has a receipt".into());
    }
    CheckResult::new(Check::Audit, summary, violations)
}

fn violation(message: String, operations: &[&Operation]) -> Violation {
    Violation { message, operations: operations.iter().copied().cloned().collect() }
}
