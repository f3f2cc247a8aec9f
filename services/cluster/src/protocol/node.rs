//! The status that a member reports about itself.

use raft_store::RecoveryPath;
use serde::{Deserialize, Serialize};

/// A node's lifecycle phase.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub enum Phase {
    Joining,
    Recovering,
    Serving,
    Draining,
}

/// A node's Raft role. `Caretaker` is a leader that cannot use its HSM.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub enum Role {
    Leader,
    Caretaker,
    Follower,
    Learner,
}

/// A member's self-reported health and replication progress.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NodeStatus {
    pub phase: Phase,
    pub role: Role,
    pub hsm_kind: String,
    pub hsm_healthy: bool,
    /// Why the HSM is unhealthy, as a message for operators.
    pub hsm_reason: Option<String>,
    pub hsm_profile: String,
    pub applied_index: u64,
    pub digest_index: u64,
    pub digest: String,
    pub version: String,
    /// Whether the node is healthy enough to be the leader.
    pub fit: bool,
}

/// How a member recovered its state at its last startup. This type is sent between nodes, so its
/// encoding must not change.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NodeRecovery {
    pub path: RecoveryPath,
    /// Why the node set its stored state aside as unusable at startup, or `None` if it did not.
    pub quarantined: Option<String>,
    /// The names of the files and folders in the quarantine directory, where the node moves stored
    /// state that it cannot use.
    pub in_quarantine: Vec<String>,
}
