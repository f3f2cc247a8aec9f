//! The statement that operators sign to approve a recovery kit.

use model_types::{KitId, Lineage};
use serde::{Deserialize, Serialize};

use crate::encode;
use crate::fingerprint::grouped_digest;

/// Describes a recovery kit: an offline key pair for which a copy of every KEK is wrapped, in case
/// all HSMs are lost.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KitStatement {
    pub lineage: Lineage,
    pub id: KitId,
    pub name: String,
    /// The kit's public key as `SubjectPublicKeyInfo` (RSA-3072 or larger), used to wrap KEKs.
    pub public: Vec<u8>,
    /// The number of shares needed to reconstruct the kit's private key.
    pub threshold: u16,
    /// The number of shares that the private key was split into. It is 1 if the key is not split or
    /// is in a spare HSM.
    pub shares: u16,
}

impl KitStatement {
    /// The domain separation label for the digest of a recovery kit's approval. When the operators
    /// are replaced, the new ones sign that digest to keep the kit trusted.
    pub const ENDORSEMENT_LABEL: &str = "recovery-kit";

    /// Encodes the recovery kit's description as the bytes that operators sign.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Returns the fingerprint of the kit's id and public key, which operators compare before they
    /// sign.
    pub fn fingerprint(&self) -> String {
        grouped_digest(b"strongroom.kit.v1", &[&self.id.0, &self.public])
    }
}
