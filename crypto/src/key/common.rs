//! What the families of keys share.

use crate::{CryptoError, SecretBytes};

pub(super) const DAMAGED: CryptoError = CryptoError::Malformed("the stored key");

/// Copies bytes that their owner wipes.
pub(super) fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}

/// The row of a table that is for this algorithm or scheme.
pub(super) fn row<K: PartialEq, V: Copy>(table: &[(K, V)], key: &K) -> Option<V> {
    table.iter().find(|(candidate, _)| candidate == key).map(|(_, value)| *value)
}
