//! Names and public parts of the keys in a slot. No secret key material is in any of these types.

use std::fmt;

/// The identifier of a KEK, chosen by the caller that makes the epoch; `CKA_ID` on a PKCS#11 token.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KekId(pub [u8; 16]);

impl fmt::Debug for KekId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Display for KekId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The public halves of a node's two keys, as `SubjectPublicKeyInfo` in DER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeKeys {
    /// RSA-3072; its private half unwraps KEKs and does nothing else.
    pub enrolment_spki: Vec<u8>,
    /// ECDSA P-256; its private half signs and does nothing else.
    pub identity_spki: Vec<u8>,
}

/// A new KEK that no slot holds yet: it exists only as shares for the recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MadeEpoch {
    /// One for each recipient, in the order they were given.
    pub shares: Vec<Vec<u8>>,
    /// Proves that a slot holds the right KEK.
    pub canary: Vec<u8>,
}
