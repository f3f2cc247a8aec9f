//! Identifiers and public parts of the keys in an HSM slot. None of these types contains secret key
//! material.

use std::fmt;

use crypto::GcmCiphertext;

/// The ID of a KEK, chosen by the caller that generates it. Stored as `CKA_ID` on a PKCS#11 token.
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

/// A node's two public keys, as DER-encoded `SubjectPublicKeyInfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeKeys {
    /// The public half of the RSA-3072 key with which the node receives KEKs (its enrolment key).
    /// The private half is used only to unwrap KEKs.
    pub enrolment_spki: Vec<u8>,
    /// The ECDSA P-256 identity key. Its private key is used only to sign.
    pub identity_spki: Vec<u8>,
}

/// A new KEK that no HSM has imported yet. It exists only as copies wrapped to the RSA public keys
/// of its recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedKek {
    /// The KEK wrapped to each recipient, in the order in which the recipients were given.
    pub shares: Vec<Vec<u8>>,
    /// A known plaintext encrypted under the KEK, used to verify that an HSM holds the right key.
    pub canary: Vec<u8>,
}

/// A wrapped key, with the KEK and the AAD that unwrap it.
#[derive(Clone, Debug)]
pub struct WrappedKey {
    pub kek: KekId,
    pub sealed: GcmCiphertext,
    pub aad: Vec<u8>,
}
