//! Errors from opening, writing and reading the write-ahead log.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::entry::LogOwner;

/// An error from creating or opening a log.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "the log belongs to node {} of cluster {:02x?}, expected node {} of cluster {:02x?}",
        found.node, found.cluster, expected.node, expected.cluster
    )]
    WrongOwner { found: LogOwner, expected: LogOwner },
    #[error("{} has format {found}, this program reads up to {supported}", file.display())]
    NewerFormat { file: PathBuf, found: u32, supported: u32 },
    #[error("{} is damaged at byte {offset}: {detail}. {advice}", file.display())]
    Damaged { file: PathBuf, offset: u64, detail: &'static str, advice: &'static str },
    #[error("{} is not empty: a log must be created in an empty directory", dir.display())]
    NotEmpty { dir: PathBuf },
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl OpenError {
    /// Creates the error for a corrupt log. The log is never repaired, because a node that loses a
    /// vote or an acknowledged entry can make the cluster lose committed data.
    pub(crate) fn damaged(
        file: impl Into<PathBuf>,
        offset: u64,
        description: &'static str,
    ) -> Self {
        Self::Damaged {
            file: file.into(),
            offset,
            detail: description,
            advice: "Nothing was changed. Do not delete or edit the log's files. Either restore the \
                 undamaged disk, or remove this member from the cluster and let it rejoin with \
                 an empty data directory under a new id",
        }
    }
}

/// An error from a write to the log.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// A write or fsync has failed, and unacknowledged data may or may not be on disk. The log
    /// rejects all further writes, so the process should restart.
    #[error("the log has stopped: {cause}")]
    Poisoned { cause: Arc<str> },
    #[error("the log is closed")]
    Closed,
    #[error("entries out of order: expected index {expected}, got {found}")]
    OutOfOrder { expected: u64, found: u64 },
    #[error("too large: {found} bytes, at most {limit}")]
    TooLarge { found: usize, limit: usize },
}

/// An error from reading log entries.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("entry {index} is damaged on disk: stop this node, and replace it under a new id")]
    Damaged { index: u64 },
    #[error("cannot read entry {index}: {source}")]
    Io { index: u64, source: io::Error },
}
