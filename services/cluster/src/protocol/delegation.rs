//! A member's identity key says which key in its memory stands for it while its slot is away.

use model_types::{Lineage, NodeId, Time};
use serde::{Deserialize, Serialize};

/// Nothing else that an identity key signs begins so.
const DOMAIN: &[u8] = b"strongroom delegated key\0";

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Delegation {
    pub(crate) lineage: Lineage,
    pub(crate) node: NodeId,
    /// The public half, as in a handshake.
    pub(crate) key: Vec<u8>,
    pub(crate) until: Time,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct SignedDelegation {
    pub(crate) delegation: Delegation,
    pub(crate) signature: Vec<u8>,
}

impl Delegation {
    /// What the identity key signs.
    pub(crate) fn to_sign(&self) -> Vec<u8> {
        [DOMAIN, &trust::encode(self)].concat()
    }
}
