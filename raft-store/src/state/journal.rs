//! The recently changed records, kept in memory for incremental backups.
//!
//! The journal has only the newest value of each record, so it keeps no copy of a destroyed key.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Changes;
use serde::{Deserialize, Serialize};

use crate::storage::state_meta::StateMeta;
use crate::types::term_of;

/// A journal that exceeds this size starts again empty. The next backup must then be a full one.
const JOURNAL_BYTES_MAX: usize = 128 << 20;
/// An estimate of the memory that an entry needs besides its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 96;

type SharedBytes = Arc<[u8]>;

/// The difference between the states at two log indexes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct StateDelta {
    /// The last log index of the earlier state.
    pub after: u64,
    /// The last log index of the later state.
    pub index: u64,
    pub term: u64,
    /// The digest of all records of the later state.
    pub digest: [u8; 32],
    /// The key and the new value of each changed record. A deleted record has no value.
    pub records: Vec<(SharedBytes, Option<SharedBytes>)>,
}

#[derive(Debug)]
pub(crate) struct Journal {
    /// The journal has every record that changed after this log index.
    start: u64,
    entries: BTreeMap<SharedBytes, Entry>,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
    /// The last index of the batch that changed the record. Replicas form different batches, so a
    /// delta can repeat a record that the earlier state already has.
    index: u64,
    value: Option<SharedBytes>,
}

impl Journal {
    pub(crate) fn new(start: u64) -> Self {
        Self { start, entries: BTreeMap::new(), bytes: 0 }
    }

    pub(crate) fn start(&self) -> u64 {
        self.start
    }

    /// Adds the changes of a batch of log entries that ends at `index`.
    pub(crate) fn record(&mut self, index: u64, changes: &Changes) {
        for (key, value) in changes {
            let entry = Entry { index, value: value.as_deref().map(Arc::from) };
            self.bytes += entry.bytes(key);
            if let Some(replaced) = self.entries.insert(key.as_slice().into(), entry) {
                self.bytes -= replaced.bytes(key);
            }
        }
        if self.bytes > JOURNAL_BYTES_MAX {
            *self = Self::new(index);
        }
    }

    /// Forgets the changes up to `index`.
    pub(crate) fn trim(&mut self, index: u64) {
        if index > self.start {
            self.start = index;
            self.entries.retain(|_, entry| entry.index > index);
            self.bytes = self.entries.iter().map(|(key, entry)| entry.bytes(key)).sum();
        }
    }

    /// Returns the changes from the index `after` to the current state, if it has them all.
    pub(crate) fn delta(&self, after: u64, current: &StateMeta) -> Option<StateDelta> {
        let changed = self.entries.iter().filter(|(_, entry)| entry.index > after);
        (self.start..=current.index()).contains(&after).then(|| StateDelta {
            after,
            index: current.index(),
            term: term_of(current.applied.as_ref()),
            digest: current.digest.to_bytes(),
            records: changed.map(|(key, entry)| (Arc::clone(key), entry.value.clone())).collect(),
        })
    }
}

impl Entry {
    fn bytes(&self, key: &[u8]) -> usize {
        ENTRY_OVERHEAD_BYTES + key.len() + self.value.as_ref().map_or(0, |value| value.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    fn values(journal: &Journal, after: u64) -> Option<Vec<Option<Vec<u8>>>> {
        let current = StateMeta { applied: Some(log_id(1, 9)), ..StateMeta::default() };
        let records = journal.delta(after, &current)?.records.into_iter();
        Some(records.map(|(_, value)| value.map(|value| value.to_vec())).collect())
    }

    #[test]
    fn a_delta_has_the_newest_values_or_is_refused() {
        let mut journal = Journal::new(2);
        journal.record(4, &[(vec![1], Some(vec![10])), (vec![2], Some(vec![20]))].into());
        journal.record(6, &[(vec![1], None)].into());
        assert_eq!(values(&journal, 1), None);
        assert_eq!(values(&journal, 3), Some(vec![None, Some(vec![20])]));
        assert_eq!(values(&journal, 4), Some(vec![None]));
        assert_eq!(values(&journal, 10), None);

        journal.trim(4);
        assert_eq!(values(&journal, 3), None);
        assert_eq!(journal.bytes, ENTRY_OVERHEAD_BYTES + 1);

        journal.record(7, &[(vec![3], Some(vec![0; JOURNAL_BYTES_MAX]))].into());
        assert_eq!(values(&journal, 6), None);
        assert_eq!(values(&journal, 7), Some(Vec::new()));
    }
}
