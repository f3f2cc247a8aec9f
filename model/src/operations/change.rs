//! The command that commits a batch of audited operations, and its per-operation results.

use merkle_log::Tag;
use model_types::{KeyId, NodeId, OperationId, Time, Version};
use serde::{Deserialize, Serialize};

use super::read_set::ReadSet;
use crate::audit::AUDIT_FORMAT;
use crate::machine::{Attribution, changes};

changes! {
    /// A command that is committed to write audit records for a batch of operations.
    UseChange {
        Uses -> CommitVerdicts,
    }
}

#[expect(clippy::unused_self, reason = "all change enums have the same methods")]
impl UseChange {
    /// Returns the oldest state format version that supports this change.
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        false
    }

    /// Whether this change stores caller-supplied text, so that its record size must be checked.
    pub(crate) fn stores_caller_text(&self) -> bool {
        false
    }
}

/// A batch of cryptographic operations and other requests to validate and audit.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Uses {
    pub leader: NodeId,
    /// The audit leaf index below which all results are delivered or reported as lost: see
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
    /// The index of this operation's read set in [`Uses::bases`].
    pub basis: usize,
    /// When access was decided. `None` if it was decided after a linearizable read barrier, so that
    /// the read set needs no validation.
    pub decided_at: Option<Time>,
    pub intent: IntendedOutcome,
    pub versions: Vec<VersionUse>,
    pub aad: Option<Tag>,
    /// For a retry, the audit leaf index of the earlier successful attempt.
    pub again: Option<u64>,
}

/// The outcome that the caller receives if the read set is still valid at commit. The strings are
/// reason codes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum IntendedOutcome {
    Release,
    Fail(String),
    Deny(String),
    /// A change was rejected before it was proposed to Raft.
    Reject(String),
    /// An action succeeded that does not change the replicated state.
    Confirm,
    /// An informational audit record. No response waits for its commit.
    Note(String),
}

/// How much one request used a key version.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct VersionUse {
    pub key: KeyId,
    pub version: Version,
    pub items: u16,
    pub failed: u16,
    /// The number of successful items that protected new data, for example by encrypting or signing
    /// it.
    pub protected: u16,
    /// The total size of the request's successful items.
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
    /// The read set is out of date, so the request must be authorized again.
    Superseded,
    /// The operation would exceed the key's configured usage limits.
    LimitReached,
    /// A version would have encrypted more messages than its algorithm allows.
    BoundReached,
}
