//! A bounded cache for values derived from the replicated state.
//!
//! Entries are never invalidated. If a cached value is derived from a record that can change, the
//! code that uses it must check that the record still has the same revision.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};

/// Approximates LRU eviction with two generations. When the young generation is full, the old one
/// is dropped; a hit moves an entry to the young one.
#[derive(Debug)]
pub(crate) struct BoundedCache<K, V> {
    generations: Mutex<[HashMap<K, V>; 2]>,
    capacity: usize,
}

impl<K: Eq + Hash, V: Clone> BoundedCache<K, V> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { generations: Mutex::default(), capacity }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        let mut generations = self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = generations[0].get(key) {
            return Some(value.clone());
        }
        let (key, value) = generations[1].remove_entry(key)?;
        drop(generations);
        Some(self.put(key, value))
    }

    pub(crate) fn put(&self, key: K, value: V) -> V {
        let [young, old] = &mut *self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        if young.len() >= self.capacity / 2 {
            *old = std::mem::take(young);
        }
        young.insert(key, value.clone());
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequently_read_entries_survive_eviction() {
        let cache = BoundedCache::new(8);
        cache.put(0, 0);
        for number in 1..100 {
            cache.put(number, number);
            assert_eq!(cache.get(&0), Some(0));
        }
        assert_eq!(cache.get(&1), None);
        assert!(cache.generations.lock().unwrap().iter().map(HashMap::len).sum::<usize>() <= 8);
    }
}
