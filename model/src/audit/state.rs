//! The audit log's records in the replicated state.

use std::collections::BTreeMap;
use std::ops::Range;

use merkle_log::{Checkpoint, Frontier, Hash, Leaf};
use model_types::{Action, ClusterId, KeyId, NodeId, Retention, Span, Time};
use serde::{Deserialize, Serialize};

use crate::machine::Principal;

/// The first state format that has an audit log.
pub const AUDIT_FORMAT: u16 = 4;

/// The part of the audit log's state that changes with every appended leaf.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditHead {
    pub tree: Frontier,
    /// The base-2 logarithm of the number of leaves per segment file.
    pub segment_level: u32,
    pub end: AuditMark,
    /// The Raft term of the last batch of audited operations.
    pub term: u64,
    /// For every operation recorded below this audit leaf index, the leader has either delivered
    /// the result or recorded that it was lost.
    pub answered: u64,
    /// The pending audit leaf of a restore or recovery, which happens outside the Raft log. The
    /// next command appends it.
    pub(crate) owed: Option<Box<Leaf>>,
}

/// The audit log's time and total size after a leaf. One is stored for the end of each segment
/// file.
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
    /// Files with leaves below this index may be deleted. It catches up with `minimum` once the
    /// members have cosigned the pruning.
    pub kept_from: u64,
    pub pruned: Option<PruneRecord>,
    pub log_key: Option<LogKey>,
    /// The size and root that the next checkpoint signs.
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
    /// Disk space is low. Files are freed immediately, without waiting for a cosigned checkpoint.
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
    /// The audit log is reported as degraded if fewer witnesses than this keep up with it.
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

/// A count of an authenticated caller's requests that did not get individual audit leaves.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RequestTally {
    pub by: Principal,
    pub action: Action,
    pub reason: String,
    pub count: u64,
    pub since: Time,
}

/// Identifies a node's last report of request counts, for deduplication and rate limiting.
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
