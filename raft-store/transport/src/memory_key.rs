//! A P-256 key in the memory of this process.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair,
    UnparsedPublicKey,
};

use crate::error::SignError;
use crate::identity::Identity;
use crate::tls::{P256_PREFIX, is_p256};

/// A P-256 signing key held in process memory. Clones share the key.
#[derive(Clone)]
pub struct MemoryKey {
    key: Arc<EcdsaKeyPair>,
    spki: Vec<u8>,
}

impl MemoryKey {
    /// Generates a random P-256 key.
    pub fn generate() -> Result<Self, SignError> {
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING);
        let key = key.map_err(|error| SignError(error.to_string()))?;
        let mut spki = P256_PREFIX.to_vec();
        // Skip the point's leading 0x04 byte, which `P256_PREFIX` already includes.
        spki.extend_from_slice(&key.public_key().as_ref()[1..]);
        Ok(Self { key: Arc::new(key), spki })
    }
}

impl fmt::Debug for MemoryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryKey(..)")
    }
}

impl Identity for MemoryKey {
    fn spki(&self) -> &[u8] {
        &self.spki
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        let signature = self.key.sign(&SystemRandom::new(), message);
        signature.map(|bytes| bytes.as_ref().to_vec()).map_err(|error| SignError(error.to_string()))
    }
}

/// Verifies a signature made by [`Identity::sign`] against the public key `spki`.
pub fn is_valid_signature(spki: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let key = |spki: &[u8]| {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, spki[P256_PREFIX.len() - 1..].to_vec())
    };
    is_p256(spki) && key(spki).verify(message, signature).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_is_bound_to_key_and_message() {
        let [key, other] = [(); 2].map(|()| MemoryKey::generate().unwrap());
        let signature = key.sign(b"message").unwrap();
        assert!(is_valid_signature(key.spki(), b"message", &signature));
        assert!(!is_valid_signature(other.spki(), b"message", &signature));
        assert!(!is_valid_signature(key.spki(), b"massage", &signature));
        assert!(!is_valid_signature(b"no key", b"message", &signature));
    }
}
