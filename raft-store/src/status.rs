//! The status that a replica reports about itself.

use std::collections::{BTreeMap, BTreeSet};

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::disk_budget::DiskStatus;
use crate::recovery::RecoveryReport;

/// A replica's Raft role.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Leader,
    Follower,
    Learner,
    Candidate,
    Stopped,
}

/// A digest of all records at a log index. Replicas at the same index must have the same digest.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct StateDigest {
    pub index: u64,
    /// The digest as 64 hexadecimal digits.
    pub value: String,
}

/// How far a snapshot build has come.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SnapshotProgress {
    pub records_written: u64,
    pub records: u64,
}

/// A replica's role, log positions, membership and disk status.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReplicaStatus {
    pub id: NodeId,
    pub role: Role,
    pub leader: Option<NodeId>,
    pub term: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    /// The last applied index that sled would still hold after a loss of power.
    pub durable_index: u64,
    pub last_log_index: u64,
    /// The log is purged up to and including this index.
    pub purged_index: u64,
    pub snapshot_index: u64,
    /// Set while a snapshot is being built.
    pub snapshot_progress: Option<SnapshotProgress>,
    /// The voter set, or both the old and the new set during joint consensus.
    pub voters: Vec<BTreeSet<NodeId>>,
    pub learners: BTreeSet<NodeId>,
    /// Each member's match index. Set only on the leader.
    pub replication: Option<BTreeMap<NodeId, u64>>,
    pub millis_since_quorum_ack: Option<u64>,
    pub state_digest: StateDigest,
    pub state_records: u64,
    pub state_bytes: u64,
    pub storage: DiskStatus,
    /// The disk status that each other voter reported. Filled only on the leader.
    pub storage_of: BTreeMap<NodeId, DiskStatus>,
    pub recovery: RecoveryReport,
    /// The Unix time in seconds at which a scrub last found all records intact.
    pub scrubbed_at: Option<u64>,
}
