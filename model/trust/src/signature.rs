//! Ed25519 signatures (RFC 8032) by operators.
//!
//! Every signature is over `label 0x00 | u16 length of the domain | domain | message`, so a signature
//! made for one purpose is worth nothing for another. Signatures are checked strictly: no small-order
//! keys, no second form of the same signature.

use std::fmt;

use ed25519_dalek::VerifyingKey;
use serde::{Deserialize, Serialize};

/// The domain of signatures over members' statements.
pub const MEMBER: &str = "member";

/// The domain of signatures over recovery kits' statements.
pub const KIT: &str = "recovery-kit";

/// The domain of signatures over grants: nodes are admitted without a person at hand.
pub const GRANT: &str = "grant";

/// The domain of signatures by a grant's key over members' statements.
pub const GRANTED_MEMBER: &str = "granted-member";

/// The domain of signatures over changes of the operators.
pub const OPERATORS: &str = "operators";

/// The domain of signatures over changes that loosen the settings.
pub const SETTINGS: &str = "settings";

/// The domain of signatures over the names that certificates may have.
pub const NAMES: &str = "certificate-names";

/// Bytes of one signature.
pub const BYTES: usize = 64;

/// An operator's signature over a statement.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Signature {
    /// The operator's public key.
    pub by: [u8; 32],
    pub bytes: Vec<u8>,
}

/// A signature that is not by this key, or not over this message in this domain.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the signature does not fit")]
pub struct Unsigned;

/// The public key of an operator, raw.
#[derive(Clone, Copy, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct OperatorPublic(pub [u8; 32]);

impl OperatorPublic {
    pub fn verify(&self, domain: &str, message: &[u8], signature: &[u8]) -> Result<(), Unsigned> {
        let key = VerifyingKey::from_bytes(&self.0).map_err(|_| Unsigned)?;
        let signature = ed25519_dalek::Signature::from_slice(signature).map_err(|_| Unsigned)?;
        key.verify_strict(&separated(domain, message), &signature).map_err(|_| Unsigned)
    }
}

impl fmt::Debug for OperatorPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ed25519:")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The bytes that are signed for a message.
pub fn separated(domain: &str, message: &[u8]) -> Vec<u8> {
    let length = u16::try_from(domain.len()).expect("domains are short constants of this program");
    let mut bytes = b"strongroom.signature.v1\0".to_vec();
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(domain.as_bytes());
    bytes.extend_from_slice(message);
    bytes
}
