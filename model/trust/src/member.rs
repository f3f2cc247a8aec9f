//! The statement that operators sign to admit a node.

use model_types::{Lineage, NodeId};
use serde::{Deserialize, Serialize};

use crate::{encode, fingerprint, signature};

/// The document that operators sign to admit a node, binding its id and name to its public keys.
/// Every node verifies the signatures with its own local copy of the operators' keys, so tampering
/// with the replicated state cannot add a member.
///
/// An arbiter's statement has no enrolment key, and is signed under its own domain separator. It
/// therefore names no key to which a KEK could be wrapped, and never verifies as a KEK holder's.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct MemberStatement {
    pub lineage: Lineage,
    pub node: NodeId,
    pub name: String,
    /// The node's RSA-3072 enrolment key as `SubjectPublicKeyInfo`, used to wrap KEKs for the node.
    /// Empty for an arbiter.
    pub enrolment: Vec<u8>,
    /// The node's ECDSA P-256 identity key as `SubjectPublicKeyInfo`, used for TLS between nodes.
    pub identity: Vec<u8>,
}

impl MemberStatement {
    /// The domain separation label for the digest of a member's admission. When the operators are
    /// replaced, the new ones sign that digest to keep the member trusted.
    pub const ENDORSEMENT_LABEL: &str = "member";

    /// Whether this statement admits an arbiter, which must never receive a KEK.
    pub fn is_arbiter(&self) -> bool {
        self.enrolment.is_empty()
    }

    /// Returns the domain separator under which operators sign this statement.
    pub fn signature_domain(&self) -> &'static str {
        if self.is_arbiter() { signature::ARBITER } else { signature::MEMBER }
    }

    /// Encodes the member's identity and public keys as the bytes that operators sign.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Returns the fingerprint of the node's two public keys, which operators compare before they
    /// sign.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.enrolment, &self.identity)
    }
}
