//! The memtable: changes not yet flushed to sled. After a crash they are replayed from the Raft
//! log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use smallvec::SmallVec;

use crate::state::merge::RecordRef;

/// A record's key in a map. Most are stored inline, which saves a cache miss for each comparison.
pub(super) type RecordName = SmallVec<u8, 24>;

/// The approximate memory overhead of a map entry, excluding its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 96;

#[derive(Clone, Debug, Default)]
pub(super) struct Memtable {
    records: BTreeMap<RecordName, Vec<u8>>,
    /// Tombstones: the deleted keys, whether or not an on-disk layer contains them.
    removed: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl Memtable {
    pub(super) fn get(&self, name: &[u8]) -> Option<&Vec<u8>> {
        self.records.get(name)
    }

    pub(super) fn set(&mut self, name: Vec<u8>, value: Option<Vec<u8>>) {
        let size = |value: &Vec<u8>| value.len() + ENTRY_OVERHEAD_BYTES;
        match value {
            Some(value) => {
                self.removed.remove(&name);
                self.bytes += size(&value);
                let name_bytes = name.len();
                match self.records.insert(RecordName::from(name.as_slice()), value) {
                    Some(before) => self.bytes -= size(&before),
                    None => self.bytes += name_bytes,
                }
            }
            None => {
                if let Some(before) = self.records.remove(name.as_slice()) {
                    self.bytes -= name.len() + size(&before);
                }
                self.bytes += name.len() + ENTRY_OVERHEAD_BYTES;
                self.removed.insert(name);
            }
        }
    }

    /// The records from `start` on, in order.
    pub(super) fn iter_from<'a>(
        &'a self,
        start: &[u8],
    ) -> impl Iterator<Item = RecordRef<'a>> + use<'a> {
        let result = self.records.range::<[u8], _>((Bound::Included(start), Bound::Unbounded));
        result.map(|(name, value)| RecordRef::InMemtable(name, value))
    }

    pub(super) fn records(&self) -> impl ExactSizeIterator<Item = (&[u8], &[u8])> {
        self.records.iter().map(|(name, value)| (name.as_slice(), value.as_slice()))
    }

    pub(super) fn removed(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.removed.iter()
    }

    /// Iterates over all written and deleted keys.
    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.records().map(|(name, _)| name).chain(self.removed.iter().map(Vec::as_slice))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.removed.is_empty()
    }

    /// Returns the approximate memory usage of the memtable.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
