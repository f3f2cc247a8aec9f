//! The messages with which members coordinate scheduled and continuous backup.

use model::{ChainHead, ChainRecord};
use model_types::Time;
use serde::{Deserialize, Serialize};

/// A backup that was written and then verified by reading it back.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct VerifiedBackup {
    pub at: Time,
    pub index: u64,
    pub bytes: u64,
}

/// The status of one member's scheduled backups.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct BackupStatus {
    /// The backup interval, or `None` if the member has no backup schedule.
    pub(crate) interval_ms: Option<u64>,
    pub(crate) running: bool,
    pub(crate) last: Option<VerifiedBackup>,
    /// The time and error message of the last backup attempt, if it failed.
    pub(crate) failed: Option<(Time, String)>,
}

/// Requests about the chain of increments.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ChainRpc {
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
}

/// The full backup that starts a chain.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct ChainBase {
    pub(crate) file: String,
    /// See [`ChainRecord::recipients`].
    pub(crate) recipients: [u8; 32],
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) enum ChainReport {
    Begun(Box<ChainRecord>),
    Stored(ChainHead),
}

/// The status of one member's destination and increments.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct ChainStatus {
    /// Whether the member is configured to write increments.
    pub(crate) is_continuous: bool,
    pub(crate) destination: Option<String>,
    pub(crate) is_bucket: bool,
    pub(crate) failure: Option<WriterFailure>,
    /// The time and error message of the last attempt to start a chain, if it failed.
    pub(crate) start_failure: Option<(Time, String)>,
    /// The number of other clusters' backups in the member's folder.
    pub(crate) foreign_count: u64,
    /// The first of their names.
    pub(crate) foreign_names: Vec<String>,
}

/// Why a chain's writer cannot extend it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct WriterFailure {
    /// Identifies the chain.
    pub(crate) base_index: u64,
    pub(crate) reason: String,
    pub(crate) needs_new_chain: bool,
}

impl ChainStatus {
    /// Returns the member's failure, unless it concerns an older chain than that of `head`.
    pub(crate) fn failure_of(&self, head: &ChainHead) -> Option<&WriterFailure> {
        self.failure.as_ref().filter(|failure| failure.base_index == head.base_index)
    }
}
