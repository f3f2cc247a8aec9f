//! Caches the records that were read recently, so that using a key searches no layer.
//!
//! Readers fill the cache while they hold the store's read lock, and `StateStore::commit` updates it
//! under the write lock. A reader therefore never stores an outdated value.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::{Mutex, MutexGuard, PoisonError};

use foldhash::fast::RandomState;
use model::{Changes, StateReadError};

use crate::state::memtable::RecordName;

/// Many shards keep readers apart, and make each eviction short.
const SHARDS: usize = 64;
/// The approximate memory of an entry, without its name and value.
const ENTRY_OVERHEAD_BYTES: usize = 96;

/// The value of each record, or `None` for one that does not exist.
type Entries = HashMap<RecordName, Option<Vec<u8>>, RandomState>;

pub(super) struct RecordCache {
    shards: Vec<Mutex<Shard>>,
    hasher: RandomState,
    shard_bytes: usize,
}

/// Approximates least-recently-used eviction. When `recent` is full, it replaces `older`. A record
/// is in at most one of them.
#[derive(Default)]
struct Shard {
    recent: Entries,
    recent_bytes: usize,
    older: Entries,
}

impl RecordCache {
    /// Creates a cache that keeps `bytes` of records in use, in up to twice as much memory.
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            hasher: RandomState::default(),
            shard_bytes: bytes / SHARDS,
        }
    }

    /// Returns a record that was read recently. Unlike [`Self::get`], this needs no lock on the store.
    #[expect(clippy::option_option, reason = "a record can be known not to exist")]
    pub(super) fn get_recent(&self, name: &[u8]) -> Option<Option<Vec<u8>>> {
        self.shard(name).recent.get(name).cloned()
    }

    /// Returns a record, and calls `load` if it is not cached.
    pub(super) fn get(
        &self,
        name: &[u8],
        load: impl FnOnce() -> Result<Option<Vec<u8>>, StateReadError>,
    ) -> Result<Option<Vec<u8>>, StateReadError> {
        let older = {
            let mut shard = self.shard(name);
            if let Some(value) = shard.recent.get(name) {
                return Ok(value.clone());
            }
            shard.older.remove(name)
        };
        let value = older.map_or_else(load, Ok)?;
        let bytes = entry_bytes(name, value.as_deref());
        if bytes <= self.shard_bytes {
            let mut shard = self.shard(name);
            if shard.recent_bytes + bytes > self.shard_bytes {
                shard.older = std::mem::take(&mut shard.recent);
                shard.recent_bytes = 0;
            }
            // Another reader may have added the record while the shard was unlocked.
            shard.older.remove(name);
            if shard.recent.insert(name.into(), value.clone()).is_none() {
                shard.recent_bytes += bytes;
            }
        }
        Ok(value)
    }

    /// Updates the changed records that are cached. It adds none, because most are not read again.
    pub(super) fn update(&self, changes: &Changes) {
        for (name, new) in changes {
            let Shard { recent, recent_bytes, older } = &mut *self.shard(name);
            match recent.get_mut(name.as_slice()) {
                Some(value) => {
                    *recent_bytes -= entry_bytes(name, value.as_deref());
                    *recent_bytes += entry_bytes(name, new.as_deref());
                    // A reused buffer would keep the end of the old value, such as a destroyed key's material.
                    drop(std::mem::replace(value, new.clone()));
                }
                None => drop(older.remove(name.as_slice())),
            }
        }
    }

    pub(super) fn clear(&self) {
        for shard in &self.shards {
            *shard.lock().unwrap_or_else(PoisonError::into_inner) = Shard::default();
        }
    }

    fn shard(&self, name: &[u8]) -> MutexGuard<'_, Shard> {
        let number = usize::from(self.hasher.hash_one(name).to_le_bytes()[3]) % SHARDS;
        self.shards[number].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for RecordCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordCache").finish_non_exhaustive()
    }
}

fn entry_bytes(name: &[u8], value: Option<&[u8]>) -> usize {
    ENTRY_OVERHEAD_BYTES + name.len() + value.map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_in_use_stays_while_many_others_pass_through() {
        const BYTES: usize = 64 << 10;
        let cache = RecordCache::new(BYTES);
        let mut loads = 0;
        for number in 0..20_000_u32 {
            cache.get(&number.to_be_bytes(), || Ok(Some(vec![0; 100]))).unwrap();
            let load = || {
                loads += 1;
                Ok(None)
            };
            assert_eq!(cache.get(b"in use", load).unwrap(), None);
        }
        assert_eq!(loads, 1);
        let entries = |shard: &Mutex<Shard>| {
            let shard = shard.lock().unwrap();
            shard.recent.len() + shard.older.len()
        };
        assert!(cache.shards.iter().map(entries).sum::<usize>() <= 2 * BYTES / 200 + 1);
    }
}
