//! Maps each log index to the entry's cached copy, its location in a segment file, or both.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::entry::Entry;
use crate::segment::Segment;

#[derive(Clone, Debug)]
pub(crate) struct EntryLocation {
    pub(crate) segment: Arc<Segment>,
    pub(crate) offset: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct IndexSlot {
    /// Distinguishes an entry from one that had the same index before a truncation.
    pub(crate) id: u64,
    pub(crate) term: u64,
    pub(crate) length: usize,
    /// The entry's location on disk, or `None` until it is durable.
    pub(crate) location: Option<EntryLocation>,
    pub(crate) cached: Option<Arc<Entry>>,
}

#[derive(Debug, Default)]
pub(crate) struct EntryIndex {
    first: u64,
    slots: VecDeque<IndexSlot>,
    ids: u64,
    /// Entries below this index have been evicted from the cache.
    cached_from: u64,
    cached_bytes: usize,
}

impl EntryIndex {
    pub(crate) fn first(&self) -> Option<u64> {
        (!self.slots.is_empty()).then_some(self.first)
    }

    pub(crate) fn last(&self) -> Option<(u64, u64)> {
        self.slots.back().map(|slot| (self.end() - 1, slot.term))
    }

    pub(crate) fn get(&self, index: u64) -> Option<&IndexSlot> {
        self.slots.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    pub(crate) fn push_cached(&mut self, entry: Arc<Entry>) -> u64 {
        self.cached_bytes += entry.payload.len();
        self.push(entry.index, entry.term, entry.payload.len(), None, Some(entry))
    }

    pub(crate) fn push_durable(
        &mut self,
        index: u64,
        term: u64,
        length: usize,
        location: EntryLocation,
    ) {
        self.push(index, term, length, Some(location), None);
        self.cached_from = self.end();
    }

    fn push(
        &mut self,
        index: u64,
        term: u64,
        length: usize,
        location: Option<EntryLocation>,
        cached: Option<Arc<Entry>>,
    ) -> u64 {
        if self.slots.is_empty() {
            self.first = index;
            self.cached_from = index;
        }
        debug_assert_eq!(index, self.end(), "`Log::append` checks the order");
        self.ids += 1;
        self.slots.push_back(IndexSlot { id: self.ids, term, length, location, cached });
        self.ids
    }

    /// Records where an entry was written, unless it was truncated or purged meanwhile.
    pub(crate) fn set_location(&mut self, index: u64, id: u64, location: EntryLocation) -> bool {
        let at = index.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        match at.and_then(|at| self.slots.get_mut(at)) {
            Some(slot) if slot.id == id => {
                slot.location = Some(location);
                true
            }
            Some(_) | None => false,
        }
    }

    pub(crate) fn truncate(&mut self, keep: Option<u64>) {
        while !self.slots.is_empty() && keep.is_none_or(|keep| self.end() - 1 > keep) {
            let slot = self.slots.pop_back();
            self.release_cached(slot.as_ref());
        }
        self.cached_from = self.cached_from.min(self.end());
    }

    pub(crate) fn purge(&mut self, upto: u64) {
        while !self.slots.is_empty() && self.first <= upto {
            let slot = self.slots.pop_front();
            self.release_cached(slot.as_ref());
            self.first += 1;
        }
        self.cached_from = self.cached_from.max(self.first);
    }

    /// Evicts the oldest entries from the cache until it holds at most `limit` bytes. Entries not
    /// yet written to disk are never evicted.
    pub(crate) fn evict(&mut self, limit: usize) {
        while self.cached_bytes > limit && self.cached_from < self.end() {
            let at =
                usize::try_from(self.cached_from - self.first).expect("the offset fits in usize");
            let slot = &mut self.slots[at];
            if slot.location.is_none() {
                return;
            }
            let cached = slot.cached.take();
            self.cached_bytes -= cached.map_or(0, |entry| entry.payload.len());
            self.cached_from += 1;
        }
    }

    fn release_cached(&mut self, slot: Option<&IndexSlot>) {
        let cached = slot.and_then(|slot| slot.cached.as_ref());
        self.cached_bytes -= cached.map_or(0, |entry| entry.payload.len());
    }

    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }
}
