//! What a member says of itself.

use raft_store::RecoveryPath;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub enum Phase {
    Joining,
    Recovering,
    Serving,
    Draining,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub enum Role {
    Leader,
    Caretaker,
    Follower,
    Learner,
}

/// What a member says of itself.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NodeStatus {
    pub phase: Phase,
    pub role: Role,
    pub hsm_kind: String,
    pub hsm_healthy: bool,
    /// Why not, for operators.
    pub hsm_reason: Option<String>,
    pub hsm_profile: String,
    pub applied_index: u64,
    pub digest_index: u64,
    pub digest: String,
    pub version: String,
    /// It should lead, if it got to.
    pub fit: bool,
}

/// How a member's last start found its state. Members tell one another: its shape stays.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NodeRecovery {
    pub path: RecoveryPath,
    /// Why the state was put into the quarantine then.
    pub quarantined: Option<String>,
    /// What is in the quarantine now, by name.
    pub in_quarantine: Vec<String>,
}
