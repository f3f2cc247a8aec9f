//! Serde support for sending secrets between cluster members over mutually authenticated TLS.
//!
//! [`SecretBytes`] cannot be serialized by accident. Each field must opt in with `#[serde(with =
//! "crypto::between_members")]`, so a search finds them all.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserializer, Serializer};
use zeroize::Zeroizing;

use crate::SecretBytes;

/// Serializes a secret as plaintext bytes. Use only for messages between cluster members.
pub fn serialize<S: Serializer>(secret: &SecretBytes, serializer: S) -> Result<S::Ok, S::Error> {
    secret.expose(|bytes| serializer.serialize_bytes(bytes))
}

/// Deserializes bytes into a secret that is zeroized on drop.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretBytes, D::Error> {
    deserializer.deserialize_byte_buf(Bytes)
}

struct Bytes;

impl Visitor<'_> for Bytes {
    type Value = SecretBytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<SecretBytes, E> {
        Ok(SecretBytes::from_zeroizing(bytes.to_vec().into()))
    }

    fn visit_byte_buf<E: Error>(self, bytes: Vec<u8>) -> Result<SecretBytes, E> {
        Ok(SecretBytes::from_zeroizing(Zeroizing::new(bytes)))
    }
}
