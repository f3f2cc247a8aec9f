//! The errors of a replica. Their variants tell the caller whether an operation may have taken
//! effect.

use std::io;
use std::path::PathBuf;

use model::NewerFormat;
use model_types::NodeId;
use thiserror::Error;

/// An error that prevents a replica from starting.
#[derive(Debug, Error)]
pub enum OpenError {
    #[error("{} is in use by another process", .0.display())]
    Locked(PathBuf),
    #[error("{} is not empty: a replica must be created in an empty directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("{} holds no replica", .0.display())]
    Absent(PathBuf),
    #[error("{} belongs to another replica: {detail}", dir.display())]
    WrongReplica { dir: PathBuf, detail: String },
    #[error(transparent)]
    Log(#[from] wal::OpenError),
    /// The state has a newer format than this release supports. The data is untouched, and a newer
    /// release can open it.
    #[error("{}: {newer}", dir.display())]
    Format { dir: PathBuf, newer: NewerFormat },
    #[error("{} has format {found}, this program reads format {supported}", file.display())]
    NewerFile { file: PathBuf, found: u32, supported: u32 },
    /// The disk looks intact, but a vote or log entries that this node once stored are missing.
    #[error(
        "this node has lost a vote or an acknowledged log entry, according to {reporter}: {detail}. \
         The log was restored from an older copy, or its end is corrupt, so this node must not \
         take part in Raft. Either restore the undamaged disk, or remove this member and let it \
         rejoin with an empty data directory under a new id"
    )]
    RolledBack { reporter: String, detail: String },
    /// The state machine's data is corrupt or missing, and this node cannot rebuild it.
    #[error(
        "the state cannot be rebuilt on this node: {reason}. The log and the vote are intact. \
         Remove this member and let it rejoin with an empty data directory under a new id. If it is \
         the only member, restore a backup"
    )]
    NoState { reason: String },
    /// The state was corrupted twice within an hour, which suggests a faulty disk or faulty memory.
    #[error(
        "the state was damaged twice within an hour: {reason}. Check this machine's disk and \
         memory, then empty {} or replace this member", quarantine.display()
    )]
    RepeatedCorruption { reason: String, quarantine: PathBuf },
    #[error(
        "the disk is full: {} has {free} bytes free, at least {needed} are needed to start. Nothing \
         was changed. Free some space and start again", dir.display()
    )]
    StorageFull { dir: PathBuf, free: u64, needed: u64 },
    #[error("invalid Raft configuration: {0}")]
    Config(String),
    #[error("Raft failed to start: {0}")]
    Raft(String),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl OpenError {
    /// Whether the error is caused by the stored data, so that a restart would fail the same way.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::WrongReplica { .. }
            | Self::Format { .. }
            | Self::NewerFile { .. }
            | Self::RolledBack { .. }
            | Self::NoState { .. }
            | Self::RepeatedCorruption { .. } => true,
            Self::Log(error) => match error {
                wal::OpenError::WrongOwner { .. }
                | wal::OpenError::NewerFormat { .. }
                | wal::OpenError::Damaged { .. }
                | wal::OpenError::NotEmpty { .. } => true,
                wal::OpenError::Io { .. } => false,
            },
            Self::Locked(_)
            | Self::NotEmpty(_)
            | Self::Absent(_)
            | Self::StorageFull { .. }
            | Self::Config(_)
            | Self::Raft(_)
            | Self::Io { .. } => false,
        }
    }

    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}

/// An error from proposing a command to Raft.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum ProposeError {
    /// This node is not the leader. The command was definitely not appended.
    #[error("this node is not the leader (last known leader: {leader:?})")]
    NotLeader { leader: Option<NodeId> },
    /// The outcome is unknown: the command may have been committed, or may be committed later.
    #[error("the outcome is unknown: {0}")]
    Unknown(&'static str),
    /// This node, or too many voters, lack disk space. The command was definitely not appended.
    #[error("the disk is nearly full")]
    StorageFull,
    /// The replica has stopped. The command was definitely not appended.
    #[error("the replica has stopped")]
    Stopped,
}

/// An error from a linearizable read barrier.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum BarrierError {
    #[error("this node is not the leader (last known leader: {leader:?})")]
    NotLeader { leader: Option<NodeId> },
    #[error("no quorum answered in time")]
    Timeout,
    #[error("the replica has stopped")]
    Stopped,
}

/// An error from a membership change.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum MembershipError {
    #[error("this node is not the leader (last known leader: {leader:?})")]
    NotLeader { leader: Option<NodeId> },
    /// The membership is unchanged. The message says whether a retry can help.
    #[error("the change is refused: {0}")]
    Rejected(String),
    /// The cluster may be in a joint configuration: check `status` and repeat the request.
    #[error("the outcome is unknown: {0}")]
    Unknown(&'static str),
    #[error("the replica has stopped")]
    Stopped,
}

/// An error from a leadership transfer.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum TransferError {
    #[error("this node is not the leader (last known leader: {leader:?})")]
    NotLeader { leader: Option<NodeId> },
    #[error("node {0} is not a voter")]
    NotVoter(NodeId),
    /// No new leader was elected in time. If the old leader keeps its role, it soon accepts
    /// proposals again.
    #[error("no new leader before the deadline")]
    Timeout,
    #[error("the replica has stopped")]
    Stopped,
}

/// An error from building or exporting a snapshot on request.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum SnapshotError {
    #[error("the snapshot was not ready before the deadline")]
    Timeout,
    #[error("cannot read the snapshot: {0}")]
    Unreadable(String),
    #[error("not enough disk space for a snapshot")]
    StorageFull,
    #[error("the replica has stopped")]
    Stopped,
}
