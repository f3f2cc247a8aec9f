//! The audit log's status, proofs and signers.

use serde::{Deserialize, Serialize};

use super::{SinkProgress, Witness};
use crate::{Bytes64, Time};

/// The status of the audit log and of each node's copy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditStatus {
    pub origin: String,
    pub size: u64,
    /// The index of the oldest retained record. Earlier records have been pruned.
    pub minimum: u64,
    pub checkpoint_size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_at: Option<Time>,
    /// The public key that verifies checkpoints (c2sp.org/signed-note). Empty until the key has
    /// been generated.
    pub log_key: String,
    /// The health of the audit log: `ok`, `degraded` or `failing`. Cryptographic operations are
    /// rejected while it is `failing`.
    pub state: String,
    /// Why `state` is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The number of reachable nodes that have a complete copy of the audit log.
    pub copies: u64,
    pub nodes: Vec<AuditCopy>,
    pub witnesses: Vec<Witness>,
    pub sinks: Vec<SinkProgress>,
}

/// The status of one node's copy of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditCopy {
    pub id: u64,
    /// Whether the node has all records. If the node is unreachable, this is false and `missing` is
    /// empty.
    pub complete: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<AuditRange>,
}

/// A range of audit record indexes, from `from` (inclusive) to `to` (exclusive).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditRange {
    pub from: u64,
    pub to: u64,
}

impl From<&std::ops::Range<u64>> for AuditRange {
    fn from(leaves: &std::ops::Range<u64>) -> Self {
        Self { from: leaves.start, to: leaves.end }
    }
}

/// A proof that the Merkle tree of size `from` is a prefix of the tree of size `to` (RFC 6962).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditConsistency {
    pub from: u64,
    pub to: u64,
    pub hashes: Vec<Bytes64>,
}

/// The chain of trust from the operators' public keys to the keys with which cluster members sign
/// audit log checkpoints.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditSigners {
    pub members: Vec<SignedStatement>,
    /// Every replacement of the operator keys, oldest first.
    pub operators: Vec<SignedStatement>,
}

/// An approval signed by the cluster's operators, such as for a new member or new operator keys.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedStatement {
    pub statement: Bytes64,
    /// Each entry is an operator's 32-byte public key followed by their signature.
    pub signed_by: Vec<Bytes64>,
}
