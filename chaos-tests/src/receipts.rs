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
        let (mut open, mut faults) = (BTreeMap::new(), Vec::new());
        for one in &history.0 {
            let is_owed = matches!(one.outcome, Outcome::Ok(_)) && one.action != Action::Describe;
            if one.receipt.map_or(is_owed, |leaf| open.insert(leaf, one).is_some()) {
                faults.push(format!("no receipt of its own: {one:?}"));
            }
        }
        let mut called = 0;
        for one in open.values() {
            if one.returned < called {
                faults.push(format!("recorded behind one that was called later: {one:?}"));
            }
            called = called.max(one.called);
        }
        Self { unmatched: open, released: BTreeSet::new(), faults }
    }

    /// Checks one audit entry against the client operation that has its log index.
    pub fn compare(&mut self, entry: &AuditEntry) {
        if entry.effective == "released" && !self.released.insert(entry.operation.clone()) {
            self.faults.push(format!("released twice: {entry:?}"));
        }
        if let Some(one) =
            self.unmatched.remove(&entry.leaf).filter(|one| !is_record_of(entry, one))
        {
            self.faults.push(format!("{one:?} is recorded as {entry:?}"));
        }
    }

    /// Returns all mismatches, including operations for which no audit entry was seen.
    pub fn faults(mut self) -> Vec<String> {
        self.faults.extend(self.unmatched.values().map(|one| format!("not in the log: {one:?}")));
        self.faults
    }
}

fn is_record_of(entry: &AuditEntry, one: &Operation) -> bool {
    let action = match one.action {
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
    let Some(key) = entry.keys.iter().find(|key| key.name.as_ref() == Some(&one.key)) else {
        return false;
    };
    entry.action == action
        && match &one.outcome {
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
    fn each_way_in_which_a_log_can_differ_is_found() {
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
            let found = checked.faults().concat();
            assert!(
                found.contains(fault) && found.is_empty() == fault.is_empty(),
                "{fault}: {found}"
            );
        }
    }
}
