//! A statement, signed by a member's identity key, that lets an in-memory key authenticate the
//! member while its HSM is unavailable.

use model_types::{Lineage, NodeId, Time};
use serde::{Deserialize, Serialize};

/// A prefix for the bytes that a node signs to certify its fallback key. It keeps the signature
/// distinct from everything else that the node's identity key signs.
const DOMAIN: &[u8] = b"strongroom delegated key\0";

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Delegation {
    pub(crate) lineage: Lineage,
    pub(crate) node: NodeId,
    /// The public key that may authenticate the member while its HSM is down, encoded as in the TLS
    /// handshake.
    pub(crate) key: Vec<u8>,
    pub(crate) until: Time,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct SignedDelegation {
    pub(crate) delegation: Delegation,
    pub(crate) signature: Vec<u8>,
}

impl Delegation {
    /// Returns the bytes that the member's identity key signs.
    pub(crate) fn to_sign(&self) -> Vec<u8> {
        [DOMAIN, &trust::encode(self)].concat()
    }
}
