//! A map of bounded memory that is shared between threads.
//!
//! Entries go to the young generation. When that is full it becomes the old one, and the former old one
//! is dropped. An entry that is found in the old one is put into the young one again.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, mem};

use foldhash::fast::RandomState;

/// The slot in a table that may be half empty, the counts of the `Arc`, and the allocator's rounding.
const ENTRY_BYTES: usize = 128;

/// Each of the two generations holds about `BYTES`.
pub(crate) struct Generations<V, const BYTES: usize>(RwLock<[Generation<V>; 2]>);

struct Generation<V> {
    /// With the bytes that each takes. Keys are long, and every request under a policy hashes two.
    entries: HashMap<Box<[u8]>, (Arc<V>, usize), RandomState>,
    bytes: usize,
}

impl<V, const BYTES: usize> Generations<V, BYTES> {
    pub(crate) fn get(&self, key: &[u8]) -> Option<Arc<V>> {
        let (value, bytes) = {
            let both = self.0.read().unwrap_or_else(PoisonError::into_inner);
            let [young, old] = &*both;
            if let Some((value, _)) = young.entries.get(key) {
                return Some(Arc::clone(value));
            }
            old.entries.get(key)?.clone()
        };
        self.put(key, &value, bytes);
        Some(value)
    }

    /// `heap_bytes` is what the value owns beyond its own size.
    pub(crate) fn insert(&self, key: &[u8], value: V, heap_bytes: usize) -> Arc<V> {
        let value = Arc::new(value);
        self.put(key, &value, ENTRY_BYTES + key.len() + size_of::<V>() + heap_bytes);
        value
    }

    fn put(&self, key: &[u8], value: &Arc<V>, bytes: usize) {
        let mut both = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let [young, old] = &mut *both;
        let retired = (young.bytes + bytes > BYTES).then(|| mem::replace(old, mem::take(young)));
        if young.entries.insert(key.into(), (Arc::clone(value), bytes)).is_none() {
            young.bytes += bytes;
        }
        // Freeing thousands of entries takes milliseconds, for which no other thread should wait.
        drop(both);
        drop(retired);
    }
}

impl<V, const BYTES: usize> Default for Generations<V, BYTES> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<V> Default for Generation<V> {
    fn default() -> Self {
        Self { entries: HashMap::default(), bytes: 0 }
    }
}

impl<V, const BYTES: usize> fmt::Debug for Generations<V, BYTES> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Generations").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_stays_within_the_bound_and_spares_what_is_in_use() {
        let map = Generations::<u32, 10_000>::default();
        let first = Arc::downgrade(&map.insert(b"unused", 0, 860));
        map.insert(b"used", 7, 860);
        let mut flood = Vec::new();
        for number in 0..1_000_u32 {
            flood.push(Arc::downgrade(&map.insert(&number.to_le_bytes(), number, 860)));
            assert_eq!(map.get(b"used").as_deref(), Some(&7));
            assert!(flood.iter().filter(|value| value.strong_count() > 0).count() <= 20);
        }
        assert_eq!(first.strong_count(), 0);
    }
}
