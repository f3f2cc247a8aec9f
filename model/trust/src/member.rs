//! The statement that operators sign to admit a node.

use model_types::{Lineage, NodeId};
use serde::{Deserialize, Serialize};

use crate::{encode, fingerprint};

/// Binds a member's id and name to its public keys. Every node verifies it against the operator
/// keys that it pinned when it joined, so the replicated state alone cannot introduce a member.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct MemberStatement {
    pub lineage: Lineage,
    pub node: NodeId,
    pub name: String,
    /// The node's RSA-3072 enrolment key as `SubjectPublicKeyInfo`, used to wrap KEKs for the node.
    pub enrolment: Vec<u8>,
    /// The node's ECDSA P-256 identity key as `SubjectPublicKeyInfo`, used for TLS between nodes.
    pub identity: Vec<u8>,
}

impl MemberStatement {
    /// The domain separation label with which new operators endorse an existing member.
    pub const ENDORSEMENT_LABEL: &str = "member";

    /// Encodes the statement for signing.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Returns the fingerprint of the node's two public keys, which operators compare before they
    /// sign.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.enrolment, &self.identity)
    }
}
