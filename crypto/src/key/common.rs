//! Helpers shared by all key algorithms.

use crate::{CryptoError, SecretBytes};

pub(super) const DAMAGED: CryptoError = CryptoError::Malformed("the stored key");

/// Copies bytes into a `SecretBytes`. The caller is responsible for zeroizing the original.
pub(super) fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}

/// Looks up an algorithm or scheme in a table of key-value pairs.
pub(super) fn lookup<K: PartialEq, V: Copy>(table: &[(K, V)], key: &K) -> Option<V> {
    table.iter().find(|(candidate, _)| candidate == key).map(|(_, value)| *value)
}
