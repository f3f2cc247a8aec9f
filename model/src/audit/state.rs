//! The audit log's records in the replicated state.

use std::collections::BTreeMap;
use std::ops::Range;

use merkle_log::{Checkpoint, Frontier, Hash, Leaf};
use model_types::{Action, ClusterId, KeyId, NodeId, Retention, Span, Time};
use serde::{Deserialize, Serialize};

use crate::machine::Principal;

/// The first version of the replicated state's format that has an audit log.
pub const AUDIT_FORMAT: u16 = 4;

/// The part of the audit log's state that changes with every appended leaf.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditHead {
    pub tree: Frontier,
    /// The base-2 logarithm of the number of leaves per segment file.
    pub segment_level: u32,
    pub end: AuditMark,
    /// The Raft term in which audit records of cryptographic operations were last committed.
    pub term: u64,
    /// An audit log index that tracks the delivery of responses. For every operation logged below
    /// it, the leader has either returned the result to the caller or logged that the result was,
    /// or may have been, lost.
    pub answered: u64,
    /// The audit leaf for a cluster restore or recovery, if it has not been appended yet. A restore
    /// is not a Raft command and cannot append leaves, so the first command after it appends this
    /// one.
    pub(crate) owed: Option<Box<Leaf>>,
}

/// A position in the audit log: the timestamp of a leaf, and the log's size in bytes up to that
/// leaf. The state stores one for the last leaf of each audit log file.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditMark {
    pub at: Time,
    /// The total size of all audit leaves up to this point.
    pub bytes: u64,
}

/// The audit log's signing and retention state.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditLog {
    pub name: String,
    pub cluster: ClusterId,
    /// The index of the oldest audit leaf that is still served.
    pub minimum: u64,
    /// Audit leaves below this index may be deleted from disk. Pruning first raises only `minimum`,
    /// which hides the leaves; this index follows once the members have cosigned a checkpoint that
    /// includes the pruning, or immediately if the pruning is due to low disk space.
    pub kept_from: u64,
    pub pruned: Option<PruneRecord>,
    pub log_key: Option<LogKey>,
    /// The size and root hash of the audit log's Merkle tree that the leader will sign as the next
    /// checkpoint.
    pub marked: Option<(u64, Hash)>,
    pub checkpoint: Option<SignedHead>,
    /// The checkpoint that members are asked to sign.
    pub offered: Option<SignedHead>,
}

impl AuditLog {
    pub(crate) fn new(name: String, cluster: ClusterId, minimum: u64) -> Self {
        let (pruned, log_key, marked, checkpoint, offered) = Default::default();
        Self {
            name,
            cluster,
            minimum,
            kept_from: minimum,
            pruned,
            log_key,
            marked,
            checkpoint,
            offered,
        }
    }

    pub fn origin(&self) -> String {
        format!("{}/{}", self.name, self.cluster)
    }

    pub fn checkpoint_of(&self, size: u64, root: Hash) -> Checkpoint {
        Checkpoint { origin: self.origin(), size, root }
    }
}

/// The most recent pruning of the audit log: its cause, and the leaf that records it.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PruneRecord {
    pub leaf: u64,
    pub cause: PruneCause,
}

/// Why the audit log was pruned.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum PruneCause {
    Age,
    /// The audit log was pruned because disk space is low. Its files are then deleted immediately,
    /// whereas other prunings wait until the members have cosigned a checkpoint.
    Disk,
    /// A user requested the pruning, optionally giving the SHA-256 of an exported archive.
    Asked {
        archived: Option<Hash>,
    },
}

/// The key that signs audit checkpoints.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct LogKey {
    pub key: KeyId,
    /// The public verifier key, in the format of c2sp.org/signed-note.
    pub vkey: String,
}

/// A signed checkpoint of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SignedHead {
    pub size: u64,
    pub root: Hash,
    /// The checkpoint's signature line, in signed-note format.
    pub line: String,
    pub at: Time,
}

/// The newest checkpoint that more than half of the members signed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CosignedHead {
    pub head: SignedHead,
    /// Each member's ECDSA signature of the checkpoint, made with its identity key.
    pub members: BTreeMap<NodeId, Vec<u8>>,
}

/// The replicated settings of the audit log.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditSettings {
    /// If true, read requests are counted per principal and action instead of getting individual
    /// audit leaves.
    pub counts_reads: bool,
    pub retention: Retention,
    pub checkpoint_interval: Span,
    pub cosign_interval: Span,
    /// How many witnesses (external services that cosign audit checkpoints) must be up to date.
    /// With fewer, the audit log's status is reported as degraded.
    pub witnesses_required: u32,
}

impl AuditSettings {
    #[must_use]
    pub fn patched(self, patch: &AuditSettingsPatch) -> Self {
        Self {
            counts_reads: patch.counts_reads.unwrap_or(self.counts_reads),
            retention: patch.retention.unwrap_or(self.retention),
            checkpoint_interval: patch.checkpoint_interval.unwrap_or(self.checkpoint_interval),
            cosign_interval: patch.cosign_interval.unwrap_or(self.cosign_interval),
            witnesses_required: patch.witnesses_required.unwrap_or(self.witnesses_required),
        }
    }
}

impl Default for AuditSettings {
    fn default() -> Self {
        Self {
            counts_reads: false,
            retention: Retention::Disk,
            checkpoint_interval: Span(1_000),
            cosign_interval: Span(10_000),
            witnesses_required: 0,
        }
    }
}

/// A partial update of [`AuditSettings`]. `None` leaves a field unchanged.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditSettingsPatch {
    pub counts_reads: Option<bool>,
    pub retention: Option<Retention>,
    pub checkpoint_interval: Option<Span>,
    pub cosign_interval: Option<Span>,
    pub witnesses_required: Option<u32>,
}

/// The number of requests by one authenticated caller that the audit log records only as a total,
/// not individually.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RequestTally {
    pub by: Principal,
    pub action: Action,
    pub reason: String,
    pub count: u64,
    pub since: Time,
}

/// Identifies the last report of request totals that a node wrote to the audit log. It is used to
/// detect reports that are repeated or too frequent.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct LastTally {
    pub(crate) id: [u8; 16],
    pub(crate) unauthenticated_at: Time,
}

/// The state of the members' copies of the audit log. It is queried from the members and not
/// stored.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct AuditCopies {
    pub minimum: u64,
    /// For each member that responded, the ranges of audit leaves that it lacks.
    pub missing: BTreeMap<NodeId, Vec<Range<u64>>>,
}
