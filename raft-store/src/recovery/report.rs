//! Describes how a replica's files were recovered at startup.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

/// How the state was recovered at startup. Sent between nodes, so add new variants only at the end.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryPath {
    /// The replica is new.
    Created,
    /// The stored state was intact.
    Whole,
    /// The state was rebuilt from a local snapshot and the log entries after it.
    FromSnapshot,
    /// The state was rebuilt by replaying the whole log.
    FromLog,
    /// The state was rebuilt from a peer's snapshot and the log entries after it.
    FromPeer,
}

/// The findings of recovery at startup.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct RecoveryReport {
    pub path: RecoveryPath,
    /// If the old state was corrupt and had to be quarantined, the reason.
    pub quarantined: Option<String>,
    /// Bytes of an unfinished write, removed from the end of the log.
    pub trimmed_log_bytes: u64,
    /// The last log index applied to the recovered state.
    pub applied_index: u64,
    pub last_log_index: u64,
    /// The peers that responded when this node checked for lost votes and log entries.
    pub compared_with: Vec<NodeId>,
    /// The peer, if any, that reported at startup that this node has lost a vote or a log entry.
    /// The node then starts fenced: it neither votes nor acknowledges entries.
    pub doubted_by: Option<NodeId>,
}
