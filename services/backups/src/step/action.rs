//! The I/O that the steps ask for, and its results.

use std::time::Duration;

use backup_store::messages::{ChainReport, ChainRpc, VerifiedBackup};
use backup_store::{BackupName, StoredIncrement};
use model::{ChainHead, ChainRecord};
use model_types::{NodeId, Time};
use pipeline::Error;
use tokio::time::Instant;

/// What a task does next. Every action ends within a deadline.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Step again after this time, or earlier if something happens.
    Wait(Duration),
    /// Lists the destination. If `records_found` is set, records the backups that the state lacks.
    Inspect {
        records_found: bool,
    },
    /// Writes a small file, to learn whether the destination accepts writes again.
    Probe,
    /// Catches up with the leader, and builds a snapshot.
    Snapshot,
    /// Stores and records the snapshot. Gives up if a folder makes no progress for `stall_timeout`.
    StoreBackup {
        name: BackupName,
        stall_timeout: Duration,
    },
    /// Fails unless most voters find this full backup in their destination.
    CheckSharing(BackupName),
    /// Stores everything that this node has applied since `head`. Meanwhile, it confirms the
    /// increments in `confirm`, if there is such a list, and the full backup.
    StoreIncrement {
        chain: ChainRecord,
        head: ChainHead,
        confirm: Option<Vec<StoredIncrement>>,
    },
    /// Checks that the full backup and these increments are there, with their sizes.
    ConfirmChain {
        chain: ChainRecord,
        increments: Vec<StoredIncrement>,
    },
    /// Checks that the full backup and all increments up to `head` are there, with their sizes.
    CheckChain {
        chain: ChainRecord,
        head: ChainHead,
    },
    /// Commits a report, and waits until this node has applied it.
    Report(ChainReport),
    Call(NodeId, ChainRpc),
    /// Applies the retention to a folder, but keeps the backups at the log indexes `needed`.
    DeleteExpired {
        newest: BackupName,
        needed: Vec<u64>,
    },
}

/// A finished action.
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) action: Action,
    pub(crate) started_at: Instant,
    pub(crate) result: Result<Output, Failure>,
}

#[derive(Clone, Debug)]
pub(crate) enum Output {
    Done,
    Inspected(Inspection),
    Snapshot(Snapshot),
    Backup(VerifiedBackup),
    /// The head of a chain that was extended or checked, and its last file.
    Increment(ChainHead, StoredIncrement),
}

#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// The destination has returned an error, or no response in time.
    Destination(String),
    /// A folder has made no progress with a full backup. The file may still appear.
    Stalled(String),
    /// The destination responds, but files of the chain are missing or have another size.
    Missing,
    Other(String),
}

/// What a destination holds.
#[derive(Clone, Debug)]
pub(crate) struct Inspection {
    /// Where this node had seen confirmed chains, according to the state before the listing.
    pub(crate) recorded_destination: Option<String>,
    /// The base index of the newest confirmed chain of which any file or folder is there.
    pub(crate) confirmed_chain: Option<u64>,
    /// This cluster's full backups, except those of unconfirmed chains.
    pub(crate) backups: Vec<VerifiedBackup>,
}

/// A snapshot that is ready to be stored.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) index: u64,
    /// The replicated clock at `index`.
    pub(crate) at: Time,
    pub(crate) bytes: u64,
    pub(crate) digest: String,
    /// Increments can follow only a backup that contains their secret.
    pub(crate) has_increment_secret: bool,
}

impl Action {
    /// There is nothing to do until something happens.
    pub(super) const IDLE: Self = Self::Wait(Duration::from_hours(1));

    pub(super) fn wait_until(time: Instant, now: Instant) -> Self {
        Self::Wait(time.saturating_duration_since(now))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error.to_string())
    }
}

impl Failure {
    #[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
    pub(crate) fn destination(error: Error) -> Self {
        Self::Destination(error.to_string())
    }

    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Destination(reason) | Self::Stalled(reason) | Self::Other(reason) => reason,
            Self::Missing => "files of the current chain are missing or were replaced",
        }
    }
}

impl Inspection {
    /// Whether this node has seen backups in `destination`, and none of them is there now.
    pub(crate) fn is_emptied(&self, destination: &str) -> bool {
        self.confirmed_chain.is_none() && self.recorded_destination.as_deref() == Some(destination)
    }
}
