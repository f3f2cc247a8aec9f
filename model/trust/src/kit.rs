//! What operators sign to have every epoch of the KEK wrapped to a recovery kit.

use model_types::{KitId, Lineage};
use serde::{Deserialize, Serialize};

use crate::encode;
use crate::fingerprint::groups;

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KitStatement {
    pub lineage: Lineage,
    pub id: KitId,
    pub name: String,
    /// `SubjectPublicKeyInfo` (RSA-3072 or more): KEK shares are wrapped to it.
    pub public: Vec<u8>,
    /// How many of the shares bring the private key back.
    pub threshold: u16,
    /// Into how many shares the private key was split; one where it is whole, or in a spare HSM.
    pub shares: u16,
}

impl KitStatement {
    /// The purpose under which an operators' change vouches for it.
    pub const VOUCHED: &str = "recovery-kit";

    /// The bytes that are signed.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// What a person compares before signing: ten groups of five base-32 digits over the id and the
    /// public key.
    pub fn fingerprint(&self) -> String {
        groups(b"strongroom.kit.v1", &[&self.id.0, &self.public])
    }
}
