//! Compares audit records, one at a time, with the history that clients recorded.
//!
//! A node that retries a request keeps its operation id, so at most one record with that id may be
//! effective. A client's retry gets a new id: a use is then released again, while a change is
//! recorded as `replayed` because of its idempotency key.

use std::collections::{BTreeMap, BTreeSet};

use merkle_log::{AuditActor, Leaf, Outcome as RecordOutcome};

use super::revocations::Revocations;
use super::{Receipt, conclude, sorted_receipts, violation};
use crate::checks::{Check, CheckResult, Violation};
use crate::history::{Action, History, ObservedResponse, Operation, Outcome};
use crate::units::count;

#[derive(Default)]
pub(super) struct LogComparison<'a> {
    receipts: Vec<Receipt<'a>>,
    receipts_compared: usize,
    records_read: usize,
    pub(super) computed_by_followers: usize,
    /// The operation id and index of each record of a released use or an applied change.
    effects: Vec<([u8; 16], u64)>,
    /// The operation id and index of each record of a failed or denied request.
    failures: Vec<([u8; 16], u64)>,
    /// The serial numbers of the received certificates whose record has not been found yet.
    pub(super) unrecorded_serials: BTreeSet<&'a str>,
    /// Records whose response, according to a later record, never reached the client.
    undelivered: BTreeSet<u64>,
    /// The history's changes, by key name and audit action.
    changes: BTreeMap<&'a str, BTreeMap<&'static str, ChangeCounts>>,
    revocations: Revocations,
    violations: Vec<Violation>,
}

#[derive(Default)]
struct ChangeCounts {
    acknowledged: usize,
    unknown: usize,
    recorded: usize,
}

impl<'a> LogComparison<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let (receipts, violations) = sorted_receipts(history);
        let mut comparison = Self { receipts, violations, ..Self::default() };
        for change in history.0.iter().filter(|it| !it.action.is_read() && !it.key.is_empty()) {
            let actions = comparison.changes.entry(&change.key).or_default();
            let counts = actions.entry(audit_action(change.action)).or_default();
            match change.outcome {
                Outcome::Ok(_) => counts.acknowledged += 1,
                Outcome::Unknown => counts.unknown += 1,
                Outcome::Refused(_) => {}
            }
        }
        comparison
    }

    /// Checks the next record of the log.
    pub(super) fn push(&mut self, leaf: &Leaf) {
        let index = self.records_read as u64;
        self.records_read += 1;
        self.computed_by_followers +=
            usize::from(leaf.details.iter().any(|(name, _)| name == "computed_by"));
        self.undelivered.extend(leaf.undelivered_leaves());
        self.compare_receipts(index, leaf);
        if leaf.stamp.outcome == RecordOutcome::Released {
            self.effects.push((leaf.stamp.operation, index));
            if let Some(revoked_at) = self.revocations.forbidding(leaf) {
                let message = format!(
                    "Audit record {index} ({}) follows the revocation in record {revoked_at}.",
                    describe(leaf)
                );
                self.report(message, &[revoked_at, index]);
            }
        } else if matches!(leaf.stamp.outcome, RecordOutcome::Failed | RecordOutcome::Denied) {
            // A record that only counts denials belongs to no single request.
            if leaf.stamp.attempt > 0 && leaf.detail("count").is_none() {
                self.failures.push((leaf.stamp.operation, index));
            }
        } else if leaf.stamp.outcome == RecordOutcome::Done {
            self.revocations.apply(index, leaf);
            if leaf.action == "issue_certificate"
                && let Some(serial) = leaf.detail("serial")
            {
                self.unrecorded_serials.remove(serial);
            }
            if leaf.who != AuditActor::Cluster
                && let Some(key) = leaf.keys.first()
                && let Some(actions) = self.changes.get_mut(key.name.as_str())
                && let Some(counts) = actions.get_mut(leaf.action.as_str())
            {
                counts.recorded += 1;
                self.effects.push((leaf.stamp.operation, index));
            }
        }
    }

    /// Concludes after the last record of the log.
    pub(super) fn finish(mut self) -> CheckResult {
        for (index, operation) in &self.receipts[self.receipts_compared..] {
            let message = format!("The audit log ends before record {index}.");
            self.violations.push(violation(message, &[operation]));
        }
        for serial in &self.unrecorded_serials {
            self.violations.push(format!("The certificate {serial} has no audit record.").into());
        }
        self.check_effective_records();
        self.check_change_counts();
        let by_followers = match self.computed_by_followers {
            0 => String::new(),
            records => format!(", {} of them computed by followers", count(records)),
        };
        let summary = format!(
            "{} receipts compared with {} audit records{by_followers}",
            count(self.receipts.len()),
            count(self.records_read)
        );
        conclude(&self.receipts, summary, self.violations)
    }

    /// Concludes without the rest of the log. Violations that were already found still count.
    pub(super) fn abandon(self, reason: String) -> CheckResult {
        if self.violations.is_empty() {
            return CheckResult::inconclusive(Check::Audit, reason);
        }
        CheckResult::new(Check::Audit, reason, self.violations)
    }

    /// Compares a record with the operations that have its receipt.
    fn compare_receipts(&mut self, index: u64, leaf: &Leaf) {
        while let Some(&(receipt, operation)) = self.receipts.get(self.receipts_compared)
            && receipt == index
        {
            self.receipts_compared += 1;
            if !is_record_of(leaf, operation) {
                let message = format!(
                    "Audit record {index} ({}) does not match its operation.",
                    describe(leaf)
                );
                self.violations.push(violation(message, &[operation]));
            }
        }
    }

    fn check_effective_records(&mut self) {
        let effects = std::mem::take(&mut self.effects);
        self.report_repeats(effects, "took effect twice");
        let failures = std::mem::take(&mut self.failures);
        self.report_repeats(failures, "has two unrelated records of a failure");
        for index in std::mem::take(&mut self.undelivered) {
            let outcome = self.operation_at(index).map(|operation| &operation.outcome);
            if let Some(Outcome::Ok(ObservedResponse::Used { .. }) | Outcome::Refused(_)) = outcome
            {
                let message =
                    format!("Audit record {index} is marked as lost, but its result arrived.");
                self.report(message, &[index]);
            }
        }
    }

    /// Reports each request that has several of `records`, unless a later one names the earlier.
    fn report_repeats(&mut self, mut records: Vec<([u8; 16], u64)>, finding: &str) {
        records.retain(|(_, index)| !self.undelivered.contains(index));
        records.sort_unstable();
        for attempts in records.chunk_by(|a, b| a.0 == b.0) {
            if let [(_, first), (_, second), ..] = *attempts {
                let message = format!("One request {finding}: audit records {first} and {second}.");
                self.report(message, &[first, second]);
            }
        }
    }

    /// Receipts do not reveal a change that was applied by an earlier attempt or despite an error
    /// response, but the number of records does.
    fn check_change_counts(&mut self) {
        for (key, actions) in &self.changes {
            for (action, &ChangeCounts { acknowledged, unknown, recorded }) in actions {
                if !(acknowledged..=acknowledged + unknown).contains(&recorded) {
                    self.violations.push(Violation::from(format!(
                        "The audit log's count of {action} on {key} is {recorded}, but clients \
                         saw {acknowledged} acknowledged and {unknown} with an unknown outcome."
                    )));
                }
            }
        }
    }

    fn report(&mut self, message: String, records: &[u64]) {
        let operations: Vec<_> =
            records.iter().filter_map(|index| self.operation_at(*index)).collect();
        self.violations.push(violation(message, &operations));
    }

    fn operation_at(&self, index: u64) -> Option<&'a Operation> {
        let position = self.receipts.binary_search_by_key(&index, |(index, _)| *index).ok()?;
        Some(self.receipts[position].1)
    }
}

fn is_record_of(leaf: &Leaf, operation: &Operation) -> bool {
    let recorded = leaf.stamp.outcome;
    let key = leaf.keys.iter().find(|key| key.name == operation.key);
    // A request can be denied before the server looks up its key.
    let needs_key = !operation.key.is_empty() && recorded != RecordOutcome::Denied;
    leaf.action == audit_action(operation.action)
        && (key.is_some() || !needs_key)
        && match &operation.outcome {
            Outcome::Ok(ObservedResponse::Used { version }) => {
                recorded == RecordOutcome::Released
                    && key.is_some_and(|key| key.version == *version)
            }
            Outcome::Ok(_) => {
                recorded == RecordOutcome::Done
                    || (recorded == RecordOutcome::Replayed && operation.attempts > 1)
            }
            Outcome::Refused(code) => {
                leaf.reason == *code && (code != "forbidden" || recorded == RecordOutcome::Denied)
            }
            Outcome::Unknown => true,
        }
}

pub(super) fn audit_action(action: Action) -> &'static str {
    match action {
        Action::Create => "create_key",
        Action::Rotate => "rotate_key",
        Action::Enable => "enable_key",
        Action::Disable => "disable_key",
        Action::ScheduleDestruction => "schedule_key_destruction",
        Action::CancelDestruction => "cancel_key_destruction",
        Action::EnableVersion(_) => "enable_version",
        Action::DisableVersion(_) => "disable_version",
        Action::Encrypt => "encrypt",
        Action::Decrypt(_) => "decrypt",
        Action::Describe => "show_key",
        Action::RevokeToken => "revoke_token",
        Action::RevokeBinding => "delete_binding",
    }
}

fn describe(leaf: &Leaf) -> String {
    let key = leaf.keys.first().map(|key| format!(" {} v{}", key.name, key.version));
    let key = key.unwrap_or_default();
    let outcome = leaf.stamp.outcome.as_str();
    format!("{}{key}: {outcome} {}", leaf.action, leaf.reason).trim_end().to_owned()
}
