//! Checks that every acknowledged operation has exactly one matching audit record. Operations are
//! matched by their receipt: the log index in the `X-Strongroom-Audit` response header.

use std::collections::{BTreeMap, BTreeSet};

use wire::AuditEntry;

use crate::history::{Action, History, ObservedResponse, Operation, Outcome};

/// Compares audit log entries, one at a time, with the history that clients recorded.
#[derive(Debug)]
pub struct ReceiptChecker<'a> {
    /// Operations whose audit entry has not been seen yet, by log index.
    unmatched: BTreeMap<u64, &'a Operation>,
    released: BTreeSet<String>,
    faults: Vec<String>,
}

impl<'a> ReceiptChecker<'a> {
    pub fn new(history: &'a History) -> Self {
        let (mut unmatched, mut faults) = (BTreeMap::new(), Vec::new());
        for operation in &history.0 {
            let needs_receipt =
                matches!(operation.outcome, Outcome::Ok(_)) && operation.action != Action::Describe;
            if operation
                .receipt
                .map_or(needs_receipt, |leaf| unmatched.insert(leaf, operation).is_some())
            {
                faults.push(format!("no receipt of its own: {operation:?}"));
            }
        }
        let mut called = 0;
        for operation in unmatched.values() {
            if operation.returned < called {
                faults.push(format!("recorded behind one that was called later: {operation:?}"));
            }
            called = called.max(operation.called);
        }
        Self { unmatched, released: BTreeSet::new(), faults }
    }

    /// Checks one audit entry against the client operation that has its log index.
    pub fn compare(&mut self, entry: &AuditEntry) {
        if entry.effective == "released" && !self.released.insert(entry.operation.clone()) {
            self.faults.push(format!("released twice: {entry:?}"));
        }
        if let Some(operation) =
            self.unmatched.remove(&entry.leaf).filter(|operation| !is_record_of(entry, operation))
        {
            self.faults.push(format!("{operation:?} is recorded as {entry:?}"));
        }
    }

    /// Returns all mismatches, including operations for which no audit entry was seen.
    pub fn faults(mut self) -> Vec<String> {
        self.faults.extend(
            self.unmatched.values().map(|operation| format!("not in the log: {operation:?}")),
        );
        self.faults
    }
}

fn is_record_of(entry: &AuditEntry, operation: &Operation) -> bool {
    let action = match operation.action {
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
    };
    let Some(key) = entry.keys.iter().find(|key| key.name.as_ref() == Some(&operation.key)) else {
        return false;
    };
    entry.action == action
        && match &operation.outcome {
            Outcome::Ok(ObservedResponse::Used { version }) => {
                entry.effective == "released" && key.version == *version
            }
            Outcome::Ok(_) => entry.effective == "done",
            Outcome::Refused(code) => entry.reason.as_ref() == Some(code),
            Outcome::Unknown => true,
        }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn entry(leaf: u64, operation: &str, effective: &str) -> AuditEntry {
        let at = "2027-01-01T00:00:00Z";
        let entry = json!({
            "leaf": leaf, "operation": operation, "effective": effective, "outcome": "released",
            "action": "encrypt", "keys": [{"name": "k", "id": "", "version": 1, "items": 1, "failed": 0}],
            "bytes": "", "attempt": 1, "at": at, "decided_at": at, "index": 1, "term": 1, "principal": "",
            "roles": [], "namespace": "", "rests_on": [], "policies": [], "request_id": "", "source": "", "edge": 1,
        });
        serde_json::from_value(entry).unwrap()
    }

    #[test]
    fn every_kind_of_mismatch_is_detected() {
        for (receipts, second, fault) in [
            ([Some(1), Some(2)], entry(2, "b", "released"), ""),
            ([Some(1), None], entry(2, "b", "released"), "no receipt"),
            ([Some(1), Some(1)], entry(2, "b", "released"), "no receipt"),
            ([Some(2), Some(1)], entry(2, "b", "released"), "called later"),
            ([Some(1), Some(3)], entry(2, "b", "released"), "not in the log"),
            ([Some(1), Some(2)], entry(2, "a", "released"), "twice"),
            ([Some(1), Some(2)], entry(2, "b", "unknown"), "is recorded as"),
        ] {
            let used = |(at, receipt)| Operation {
                client: 0,
                node: 0,
                key: "k".into(),
                action: Action::Encrypt,
                called: at,
                returned: at,
                outcome: Outcome::Ok(ObservedResponse::Used { version: 1 }),
                receipt,
            };
            let history = History((0..).zip(receipts).map(used).collect());
            let mut checked = ReceiptChecker::new(&history);
            checked.compare(&entry(1, "a", "released"));
            checked.compare(&second);
            let actual = checked.faults().concat();
            assert!(
                actual.contains(fault) && actual.is_empty() == fault.is_empty(),
                "{fault}: {actual}"
            );
        }
    }
}
