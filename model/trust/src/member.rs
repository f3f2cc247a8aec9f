//! What operators sign to admit a node.

use model_types::{Lineage, NodeId};
use serde::{Deserialize, Serialize};

use crate::{encode, fingerprint};

/// Every node verifies it against the operator keys that it pinned when it joined; the replicated
/// state alone can not introduce a member.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Statement {
    pub lineage: Lineage,
    pub node: NodeId,
    pub name: String,
    /// `SubjectPublicKeyInfo` of the enrolment key (RSA-3072): KEK shares are wrapped to it.
    pub enrolment: Vec<u8>,
    /// `SubjectPublicKeyInfo` of the identity key (ECDSA P-256): the node's TLS between peers.
    pub identity: Vec<u8>,
}

impl Statement {
    /// The purpose under which an operators' change vouches for it.
    pub const VOUCHED: &str = "member";

    /// The bytes that are signed.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// What a person compares before signing: ten groups of five base-32 digits over the node's two
    /// public keys.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.enrolment, &self.identity)
    }
}
