//! The records of a full backup, with the changes of its increments applied on top.

use std::cmp::Ordering;
use std::io;

use model::{Changes, Record, Records, StateReadError};
use model_types::Lineage;

use super::BackupSummary;
use crate::state::{Layer, StateDelta, scan_start};
use crate::storage::digest::DigestKey;
use crate::storage::files::corruption_error;
use crate::storage::state_meta::StateMeta;

/// The records of a verified backup. Those of the full backup are in a scratch file, and only their
/// index and later changes are in memory.
#[derive(Debug)]
pub struct BackupRecords {
    base: Layer,
    changes: Changes,
    totals: StateMeta,
}

impl BackupRecords {
    pub(super) fn new(base: Layer, totals: StateMeta) -> Self {
        Self { base, changes: Changes::new(), totals }
    }

    /// Advances the records and their `summary` to the end of `delta`. Changes neither unless the
    /// result has the digest that the cluster's state had at that index.
    pub fn apply(&mut self, summary: &mut BackupSummary, delta: &StateDelta) -> io::Result<()> {
        if delta.after != summary.index || delta.index <= delta.after {
            return Err(corruption_error("it does not continue the state before it"));
        }
        let totals = self.totals_after(summary.lineage, delta)?;
        if totals.digest.to_bytes() != delta.digest {
            return Err(corruption_error("the records after it do not match its digest"));
        }
        for (key, value) in &delta.records {
            self.changes.insert(key.to_vec(), value.as_deref().map(<[u8]>::to_vec));
        }
        summary.index = delta.index;
        summary.term = delta.term;
        summary.records = totals.records;
        summary.bytes = totals.bytes;
        summary.digest = totals.digest.to_hex();
        self.totals = totals;
        Ok(())
    }

    /// Overrides records. They no longer match their summary, so no delta can be applied afterwards.
    pub fn amend(&mut self, changes: Changes) {
        self.changes.extend(changes);
    }

    fn totals_after(&self, lineage: Lineage, delta: &StateDelta) -> io::Result<StateMeta> {
        let digest_key = DigestKey::new(&lineage.0);
        let mut totals = self.totals.clone();
        let mut previous: &[u8] = &[];
        for (key, value) in &delta.records {
            // As in a snapshot, a duplicate would be counted twice, and table 0 is reserved.
            if **key <= *previous || key[0] == 0 {
                return Err(corruption_error("its records are out of order"));
            }
            previous = key;
            let before = self.get(key).map_err(io::Error::other)?;
            totals.update_totals(&digest_key, key, before.as_deref(), value.as_deref());
        }
        Ok(totals)
    }
}

impl Records for BackupRecords {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => Ok(self.base.find(key)?.map(|record| record.value)),
        }
    }

    // `model::scan_over` reads one extra record for every later deletion, which would make a scan
    // of a long chain's state quadratic.
    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let start = scan_start(prefix, after);
        let changed = self.changes.range(start.clone()..);
        let mut changed = changed.take_while(|(key, _)| key.starts_with(prefix)).peekable();
        let mut base = self.base.scan(prefix, &start);
        let mut stored = base.next().transpose()?;
        let mut page = Vec::new();
        while page.len() < limit {
            let order = match (&stored, changed.peek()) {
                (None, None) => break,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((stored, _)), Some((changed, _))) => stored.cmp(changed),
            };
            if order.is_lt() {
                page.extend(stored.take());
            } else if let Some((key, Some(value))) = changed.next() {
                page.push((key.clone(), value.clone()));
            }
            if order.is_le() {
                stored = base.next().transpose()?;
            }
        }
        Ok(page)
    }
}
