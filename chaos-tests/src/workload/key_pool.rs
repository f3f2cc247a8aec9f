//! The pool of shared keys for the mixed workload. Each key is replaced before its history gets too
//! long for the linearizability checker.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::acknowledged::Value;
use crate::random::Random;

/// The keys currently in use by the workload, and ciphertexts produced with them.
#[derive(Debug)]
pub(super) struct KeyPool {
    entries: Mutex<Vec<PoolEntry>>,
    values: Mutex<BTreeMap<String, Vec<Value>>>,
}

#[derive(Debug, Default)]
struct PoolEntry {
    generation: u32,
    uses: u32,
}

/// How many operations the workload runs on a key before it switches to a new one. Kept low,
/// because a long history of 16 concurrent clients is expensive to check for linearizability.
const OPERATIONS_PER_KEY: u32 = 300;

impl KeyPool {
    pub(super) fn new(keys: usize) -> Self {
        let entries = (0..keys).map(|_| PoolEntry::default()).collect();
        Self { entries: Mutex::new(entries), values: Mutex::default() }
    }

    /// Picks a random key name, and returns whether the caller must create the key first.
    pub(super) fn take(&self, random: &mut Random) -> (String, bool) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let number = random.index(entries.len());
        let entry = &mut entries[number];
        if entry.uses >= OPERATIONS_PER_KEY {
            *entry = PoolEntry { generation: entry.generation + 1, uses: 0 };
        }
        entry.uses += 1;
        (format!("storm-{number}-{}", entry.generation), entry.uses == 1)
    }

    pub(super) fn keep(&self, value: Value) {
        let mut values = self.values.lock().unwrap_or_else(PoisonError::into_inner);
        values.entry(value.key.clone()).or_default().push(value);
    }

    pub(super) fn value(&self, key: &str, random: &mut Random) -> Option<Value> {
        let values = self.values.lock().unwrap_or_else(PoisonError::into_inner);
        let values = values.get(key)?;
        Some(values[random.index(values.len())].clone())
    }
}
