//! The messages with which members coordinate scheduled and continuous backup, and report on it.
//!
//! The cluster service carries them between nodes, and its golden file pins their encoding.

use model::{BackupTarget, ChainHead, ChainRecord, DestinationReport};
use model_types::{NodeId, Span, Time};
use serde::{Deserialize, Serialize};

/// A backup that was stored, and verified by reading it back or by its checksum in the bucket.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct VerifiedBackup {
    pub at: Time,
    pub index: u64,
    pub bytes: u64,
}

/// The status of one member's scheduled backups.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct BackupStatus {
    /// The backup interval, or `None` if the member has no backup schedule.
    pub interval_ms: Option<u64>,
    pub running: bool,
    pub last: Option<VerifiedBackup>,
    /// The time and error message of the last backup attempt, if it failed.
    pub failed: Option<(Time, String)>,
}

/// Requests about the chain of increments.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum ChainRpc {
    /// Requests the receiver's [`ChainStatus`].
    Status,
    /// Asks whether the receiver finds the current chain in its destination.
    SeesChain,
    /// Starts a full backup for a new chain. The response does not wait for it.
    Begin,
    /// Asks the leader to commit a report.
    Report(ChainReport),
    /// Asks the writer to let the sender, which leads, write the next increments.
    HandOver,
    /// Asks the writer to extend the chain to this log index. The sender has only the later changes,
    /// so it could not take the chain over otherwise.
    RequestIncrement { index: u64 },
    /// Asks whether the receiver has these recipients, and finds the file in its destination.
    Shares(ChainBase),
    /// Requests the receiver's [`DestinationStatus`].
    Destination,
    /// Asks the receiver to check its destination, unless it has just done so.
    Check,
}

/// The response to a [`ChainRpc`]. It is sent as the bare value, whose type the requester knows.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum ChainResponse {
    Done,
    Status(ChainStatus),
    /// `None` if the member writes no increments.
    SeesChain(Option<bool>),
    Shares(bool),
    Destination(DestinationStatus),
}

/// The status of one member's destination.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct DestinationStatus {
    pub state: DestinationState,
    /// `None` if the member has no backup schedule.
    pub target: Option<BackupTarget>,
    /// Whether the member found the newest audit records there when it last looked.
    pub has_audit_archive: bool,
    /// Whether the member has a schedule, and fails the backups that no recovery kit opens.
    pub needs_kit: bool,
}

/// What a member knows about its destination. The leader prefers the earlier variants.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum DestinationState {
    #[default]
    Working,
    /// The folder has none of the earlier backups, so it may be unmounted.
    Emptied,
    Failing,
    /// The member has just started.
    Unchecked,
}

/// The full backup that starts a chain.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ChainBase {
    pub file: String,
    /// See [`ChainRecord::recipients`].
    pub recipients: [u8; 32],
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum ChainReport {
    Begun(Box<ChainRecord>),
    Stored(ChainHead),
    Destination(DestinationReport),
}

/// The status of one member's destination and increments.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ChainStatus {
    /// Whether the member is configured to write increments.
    pub is_continuous: bool,
    pub destination: Option<String>,
    pub is_bucket: bool,
    pub failure: Option<WriterFailure>,
    /// The time and error message of the last attempt to start a chain, if it failed.
    pub start_failure: Option<(Time, String)>,
    /// The number of other clusters' backups in the member's folder.
    pub foreign_count: u64,
    /// The first of their names.
    pub foreign_names: Vec<String>,
}

/// Why a chain's writer cannot extend it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct WriterFailure {
    /// Identifies the chain.
    pub base_index: u64,
    pub reason: String,
    pub needs_new_chain: bool,
}

/// The status of scheduled backups across the cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct BackupView {
    /// The size is 0 if no member that responds has the file.
    pub last: Option<(NodeId, VerifiedBackup)>,
    /// The name of `last`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    pub running: Option<NodeId>,
    /// The most recent failure, unless a backup has succeeded since.
    pub failed: Option<(NodeId, String)>,
    /// `None` if increments are neither configured nor required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousView>,
    /// For each node whose folder has backups of a predecessor or successor of this cluster, their
    /// number and the first names. Retention never deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign_backups: Vec<(NodeId, u64, Vec<String>)>,
    /// Whether a member found the newest audit records in its destination when it last looked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_audit_archive: bool,
    /// The members that report each target. There are several if their configurations differ.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<(BackupTarget, Vec<NodeId>)>,
}

/// How far the continuous backup is complete.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ContinuousView {
    /// The last log index that is stored.
    pub index: u64,
    /// The replicated clock at `index`, or `None` before the first chain.
    pub complete_at: Option<Time>,
    /// The age of the oldest change to keys or access that is not stored, or zero.
    pub lag: Span,
    /// Whether a registered recovery kit opens the newest stored state.
    pub is_recoverable: bool,
    pub writer: Option<NodeId>,
    /// The writer's folder or bucket, or `None` if no responding node can write increments.
    pub destination: Option<String>,
    pub is_bucket: bool,
    /// The number of increments in the current chain.
    pub increments: u64,
    pub failure: Option<String>,
}

impl ChainStatus {
    /// Returns the member's failure, unless it concerns an older chain than that of `head`.
    pub fn failure_of(&self, head: &ChainHead) -> Option<&WriterFailure> {
        self.failure.as_ref().filter(|failure| failure.base_index == head.base_index)
    }
}
