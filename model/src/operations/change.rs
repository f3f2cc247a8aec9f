//! The command that commits a batch of audited operations, and its per-operation results.

use merkle_log::Tag;
use model_types::{KeyId, NodeId, OperationId, Time, Version};
use serde::{Deserialize, Serialize};

use super::read_set::ReadSet;
use crate::machine::{Attribution, changes};

changes! {
    /// A command that is committed to write audit records for a batch of operations.
    UseChange(change) {
        Uses -> CommitVerdicts, since 4, reserve false, text false, sensitive [];
    }
}

/// A batch of cryptographic operations and other requests to validate and audit.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Uses {
    pub leader: NodeId,
    /// For every operation below this audit log index, the leader has either returned the result to
    /// the caller or logged that it was, or may have been, lost. See
    /// [`crate::AuditHead::answered`].
    pub answered: u64,
    /// The audit leaf indexes of successful operations whose callers disconnected before receiving
    /// the result.
    pub lost: Vec<u64>,
    pub bases: Vec<ReadSet>,
    pub uses: Vec<AuditedOperation>,
}

/// One request in a batch of audited operations.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AuditedOperation {
    pub operation: OperationId,
    pub attribution: Attribution,
    /// The index in [`Uses::bases`] of this operation's read set: the records that were read to
    /// authorize it.
    pub basis: usize,
    /// When the request was authorized. `None` if it was authorized after a linearizable read
    /// barrier: the state was then known to be current, so it is not checked again at commit.
    pub decided_at: Option<Time>,
    pub intent: IntendedOutcome,
    pub versions: Vec<VersionUse>,
    pub aad: Option<Tag>,
    /// For a retry, the audit leaf index of the earlier successful attempt.
    pub again: Option<u64>,
}

/// The provisional outcome of a request. It becomes final if the records that were read to
/// authorize the request are unchanged at commit, the authorization has not expired, and no key
/// usage limit is exceeded. The strings are reason codes for the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum IntendedOutcome {
    Release,
    Fail(String),
    Deny(String),
    /// A change was rejected before it was proposed to Raft.
    Reject(String),
    /// An action succeeded that does not change the replicated state.
    Confirm,
    /// The audit record is purely informational, and no client response waits for it to be
    /// committed.
    Note(String),
}

/// How much one request used a key version.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct VersionUse {
    pub key: KeyId,
    pub version: Version,
    pub items: u16,
    pub failed: u16,
    /// How many items of the batch request successfully protected new data with this key version,
    /// for example by encrypting or signing it.
    pub protected: u16,
    /// The total size in bytes of the batch items that were processed successfully with this key
    /// version.
    pub bytes: u32,
    pub protected_bytes: u32,
}

/// The commit results of a batch of operations. Their audit leaves are consecutive, starting at
/// index `first`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CommitVerdicts {
    pub first: u64,
    pub each: Vec<CommitVerdict>,
}

/// The commit result of one audited operation.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum CommitVerdict {
    /// The access decision is still valid, so the response may be sent to the caller.
    Stands,
    /// A record that was read to authorize the request has changed since, or the authorization has
    /// expired, so the request must be authorized again.
    Superseded,
    /// The operation would exceed the key's configured usage limits.
    LimitReached,
    /// The operation would make a key version encrypt more messages than is safe for its algorithm.
    BoundReached,
}
