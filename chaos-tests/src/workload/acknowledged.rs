//! Tracks acknowledged keys and ciphertexts, so that tests can check for data loss.

use std::sync::Mutex;

use super::lock;
use crate::random::Random;

/// A ciphertext returned by the cluster. Its plaintext can be regenerated from `seed` and `len`.
#[derive(Clone, Debug)]
pub struct Value {
    pub key: String,
    pub version: u32,
    pub ciphertext: Vec<u8>,
    pub(super) seed: u64,
    pub(super) len: usize,
}

impl Value {
    pub(super) fn plaintext(seed: u64, len: usize) -> Vec<u8> {
        Random::new(seed).bytes(len)
    }
}

/// The keys and ciphertexts that the cluster acknowledged, all of which must stay usable.
#[derive(Debug, Default)]
pub struct AcknowledgedData {
    keys: Mutex<Vec<String>>,
    values: Mutex<Vec<Value>>,
}

impl AcknowledgedData {
    pub fn keys(&self) -> Vec<String> {
        lock(&self.keys).clone()
    }

    pub fn values(&self) -> Vec<Value> {
        lock(&self.values).clone()
    }

    /// Returns the number of acknowledged keys and of acknowledged ciphertexts.
    pub fn size(&self) -> (usize, usize) {
        let keys = lock(&self.keys).len();
        (keys, lock(&self.values).len())
    }

    pub(super) fn add_key(&self, key: String) {
        lock(&self.keys).push(key);
    }

    pub(super) fn add_value(&self, value: Value) {
        lock(&self.values).push(value);
    }

    pub(super) fn any_value(&self, random: &mut Random) -> Option<Value> {
        let values = lock(&self.values);
        (!values.is_empty()).then(|| values[random.index(values.len())].clone())
    }
}
