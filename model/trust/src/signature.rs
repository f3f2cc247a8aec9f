//! Ed25519 signatures (RFC 8032) by operators.
//!
//! The signed bytes are `label 0x00 | u16 length of the domain | domain | message`, so a signature
//! for one purpose is invalid for any other. Verification is strict: it rejects small-order keys
//! and non-canonical signatures.

use std::collections::BTreeSet;
use std::fmt;

use ed25519_dalek::VerifyingKey;
use serde::{Deserialize, Serialize};

/// The domain separator for operator signatures that admit a member.
pub const MEMBER: &str = "member";

/// The domain separator for operator signatures that admit an arbiter.
pub const ARBITER: &str = "arbiter";

/// The domain separator for operator signatures that approve a recovery kit.
pub const KIT: &str = "recovery-kit";

/// The domain separator for operator signatures on grants, which let nodes join unattended.
pub const GRANT: &str = "grant";

/// The domain separator for signatures that admit a member with a delegated key, which the
/// operators approved in advance.
pub const GRANTED_MEMBER: &str = "granted-member";

/// The domain separator for signatures that change the set of operators.
pub const OPERATORS: &str = "operators";

/// The domain separator for signatures that approve weaker security settings.
pub const SETTINGS: &str = "settings";

/// The domain separator for signatures on the list of names allowed in node certificates.
pub const NAMES: &str = "certificate-names";

/// The length of an Ed25519 signature in bytes.
pub const BYTES: usize = 64;

/// An operator's signature over a statement.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Signature {
    /// The operator's public key.
    pub by: [u8; 32],
    pub bytes: Vec<u8>,
}

/// The signature is not valid for this key, domain and message.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the signature is not valid")]
pub struct OperatorSignatureError;

/// An operator's raw Ed25519 public key.
#[derive(Clone, Copy, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct OperatorPublic(pub [u8; 32]);

impl OperatorPublic {
    /// Verifies an operator's signature on `message` under the domain separator `domain`.
    pub fn verify(
        &self,
        domain: &str,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), OperatorSignatureError> {
        let key = VerifyingKey::from_bytes(&self.0).map_err(|_| OperatorSignatureError)?;
        let signature =
            ed25519_dalek::Signature::from_slice(signature).map_err(|_| OperatorSignatureError)?;
        key.verify_strict(&domain_separated(domain, message), &signature)
            .map_err(|_| OperatorSignatureError)
    }
}

impl fmt::Debug for OperatorPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ed25519:")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Returns the public keys that made these signatures, without verifying them.
pub fn signer_keys(signatures: &[Signature]) -> BTreeSet<[u8; 32]> {
    signatures.iter().map(|it| it.by).collect()
}

/// Returns the bytes to sign: the message with its domain separation prefix.
pub fn domain_separated(domain: &str, message: &[u8]) -> Vec<u8> {
    let length = u16::try_from(domain.len()).expect("domains are short constants of this program");
    let mut bytes = b"strongroom.signature.v1\0".to_vec();
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(domain.as_bytes());
    bytes.extend_from_slice(message);
    bytes
}
