//! The pool of shared keys for the mixed workload. Each key is replaced before its history gets too
//! long for the linearizability checker.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::acknowledged::Value;
use crate::random::Random;

/// The keys currently in use by the workload, and ciphertexts produced with them.
#[derive(Debug)]
pub(super) struct Board {
    places: Mutex<Vec<Place>>,
    values: Mutex<BTreeMap<String, Vec<Value>>>,
}

#[derive(Debug, Default)]
struct Place {
    generation: u32,
    uses: u32,
}

/// Operations on a key before it is replaced. Kept low, because checking 16 concurrent clients for
/// linearizability is expensive.
const OPERATIONS_PER_KEY: u32 = 300;

impl Board {
    pub(super) fn new(keys: usize) -> Self {
        let places = (0..keys).map(|_| Place::default()).collect();
        Self { places: Mutex::new(places), values: Mutex::default() }
    }

    /// Picks a random key name, and returns whether the caller must create the key first.
    pub(super) fn take(&self, random: &mut Random) -> (String, bool) {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let number = random.index(places.len());
        let place = &mut places[number];
        if place.uses >= OPERATIONS_PER_KEY {
            *place = Place { generation: place.generation + 1, uses: 0 };
        }
        place.uses += 1;
        (format!("storm-{number}-{}", place.generation), place.uses == 1)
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
