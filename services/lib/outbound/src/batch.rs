//! Batches of audit records to deliver to a sink.

use std::ops::Range;

use serde_json::json;
use values::{AuditEntry, Time};

/// One or more audit records, in log order.
#[derive(Clone, Debug)]
pub struct SinkBatch {
    pub origin: String,
    /// The name of the sending node.
    pub node: String,
    pub records: Vec<SinkRecord>,
}

/// An audit record prepared for delivery, or a marker for a gap of pruned records.
#[derive(Clone, Debug)]
pub struct SinkRecord {
    pub(crate) leaves: Range<u64>,
    pub(crate) at: Time,
    pub(crate) action: String,
    /// Whether to report the record with warning severity: true for unsuccessful requests and for
    /// gaps.
    pub(crate) is_warning: bool,
    pub(crate) trace_id: Option<String>,
    /// The record as one line of JSON, without the trailing newline.
    pub(crate) json: String,
}

impl SinkRecord {
    pub fn entry(entry: AuditEntry) -> Self {
        Self {
            json: serde_json::to_string(&entry).expect("an audit entry always serializes to JSON"),
            leaves: entry.leaf..entry.leaf + 1,
            at: entry.at,
            is_warning: matches!(&*entry.outcome, "failed" | "denied" | "rejected"),
            trace_id: entry.details.get("trace_id").cloned(),
            action: entry.action,
        }
    }

    /// Creates a marker that tells the sink that these audit records are no longer available.
    pub fn gap(leaves: Range<u64>, at: Time) -> Self {
        let json =
            json!({"action": "gap", "at": at, "from": leaves.start, "to": leaves.end}).to_string();
        Self { leaves, at, action: "gap".into(), is_warning: true, trace_id: None, json }
    }

    /// The size of the record as a JSON line, including the newline.
    pub fn bytes(&self) -> usize {
        self.json.len() + 1
    }
}

impl SinkBatch {
    pub(crate) fn lines(&self) -> String {
        self.records.iter().flat_map(|record| [&record.json, "\n"]).collect()
    }

    pub(crate) fn leaves(&self) -> Range<u64> {
        let ends = self.records.first().zip(self.records.last());
        ends.map_or(0..0, |(first, last)| first.leaves.start..last.leaves.end)
    }
}
