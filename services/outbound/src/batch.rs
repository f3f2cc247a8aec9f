//! Records on their way to a sink.

use std::ops::Range;

use serde_json::json;
use wire::{AuditEntry, Time};

/// Records in the order of the log; at least one.
#[derive(Clone, Debug)]
pub struct Batch {
    pub origin: String,
    /// The name of the node that sends.
    pub node: String,
    pub records: Vec<Record>,
}

/// An entry of the log, or what stands in the place of entries that are gone.
#[derive(Clone, Debug)]
pub struct Record {
    pub(crate) leaves: Range<u64>,
    pub(crate) at: Time,
    pub(crate) action: String,
    /// A refusal, or a gap.
    pub(crate) is_warning: bool,
    /// One line, without its end.
    pub(crate) json: String,
}

impl Record {
    pub fn entry(entry: AuditEntry) -> Self {
        Self {
            json: serde_json::to_string(&entry).expect("an entry is plain data"),
            leaves: entry.leaf..entry.leaf + 1,
            at: entry.at,
            is_warning: matches!(&*entry.outcome, "failed" | "denied" | "rejected"),
            action: entry.action,
        }
    }

    pub fn gap(leaves: Range<u64>, at: Time) -> Self {
        let json =
            json!({"action": "gap", "at": at, "from": leaves.start, "to": leaves.end}).to_string();
        Self { leaves, at, action: "gap".into(), is_warning: true, json }
    }

    pub fn bytes(&self) -> usize {
        self.json.len() + 1
    }
}

impl Batch {
    pub(crate) fn lines(&self) -> String {
        self.records.iter().flat_map(|record| [&record.json, "\n"]).collect()
    }

    pub(crate) fn leaves(&self) -> Range<u64> {
        let ends = self.records.first().zip(self.records.last());
        ends.map_or(0..0, |(first, last)| first.leaves.start..last.leaves.end)
    }
}
