//! A thread-safe, size-bounded cache with two generations.
//!
//! New entries go into the young generation. When it is full, it replaces the old generation, which
//! is dropped. A hit in the old generation copies the entry back to the young one.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, mem};

use foldhash::fast::RandomState;

/// The estimated overhead per cache entry: hash table slack, `Arc` reference counts and allocator
/// rounding.
const ENTRY_BYTES: usize = 128;

/// A cache with a young and an old generation, each of about `BYTES` bytes.
pub(crate) struct GenerationalCache<V, const BYTES: usize>(RwLock<[Generation<V>; 2]>);

struct Generation<V> {
    /// Each cached value with its size in bytes. The hasher must be fast, because cache keys are
    /// long and every request that a policy applies to does two lookups.
    entries: HashMap<Box<[u8]>, (Arc<V>, usize), RandomState>,
    bytes: usize,
}

impl<V, const BYTES: usize> GenerationalCache<V, BYTES> {
    pub(crate) fn get(&self, key: &[u8]) -> Option<Arc<V>> {
        let (value, bytes) = {
            let generations = self.0.read().unwrap_or_else(PoisonError::into_inner);
            let [young, old] = &*generations;
            if let Some((value, _)) = young.entries.get(key) {
                return Some(Arc::clone(value));
            }
            old.entries.get(key)?.clone()
        };
        self.put(key, &value, bytes);
        Some(value)
    }

    /// Caches a value. `heap_bytes` is the heap memory that the value owns.
    pub(crate) fn insert(&self, key: &[u8], value: V, heap_bytes: usize) -> Arc<V> {
        let value = Arc::new(value);
        self.put(key, &value, ENTRY_BYTES + key.len() + size_of::<V>() + heap_bytes);
        value
    }

    fn put(&self, key: &[u8], value: &Arc<V>, bytes: usize) {
        let mut generations = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let [young, old] = &mut *generations;
        let retired = (young.bytes + bytes > BYTES).then(|| mem::replace(old, mem::take(young)));
        if young.entries.insert(key.into(), (Arc::clone(value), bytes)).is_none() {
            young.bytes += bytes;
        }
        // Release the lock before dropping the evicted cache entries, because freeing thousands of
        // them takes milliseconds.
        drop(generations);
        drop(retired);
    }
}

impl<V, const BYTES: usize> Default for GenerationalCache<V, BYTES> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<V> Default for Generation<V> {
    fn default() -> Self {
        Self { entries: HashMap::default(), bytes: 0 }
    }
}

impl<V, const BYTES: usize> fmt::Debug for GenerationalCache<V, BYTES> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GenerationalCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_stays_bounded_and_keeps_hot_entries() {
        let map = GenerationalCache::<u32, 10_000>::default();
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
