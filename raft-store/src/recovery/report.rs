//! How a start found the replica's files.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

/// Where the state came from. Crosses the wire between members: append variants only.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryPath {
    /// The replica is new.
    Created,
    /// The state was whole.
    Whole,
    /// From a snapshot on this node and the log after it.
    FromSnapshot,
    /// From the whole log.
    FromLog,
    /// From a snapshot of another member and the log after it.
    FromPeer,
}

#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct RecoveryReport {
    pub path: RecoveryPath,
    /// Why the state was put into the quarantine, if it was.
    pub quarantined: Option<String>,
    /// Bytes of an unfinished write, removed from the end of the log.
    pub trimmed_log_bytes: u64,
    /// The last index in the state; the log goes on to `last_log_index`.
    pub applied_index: u64,
    pub last_log_index: u64,
    /// The members that said what this node had promised them.
    pub compared_with: Vec<NodeId>,
    /// The member on whose word this node started in doubt.
    pub doubted_by: Option<NodeId>,
}
