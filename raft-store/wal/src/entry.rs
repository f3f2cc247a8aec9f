//! The public data types of the write-ahead log.

use std::sync::Arc;
use std::time::Duration;

use crate::files::{Files, RealFiles};

/// The cluster and node that own a log. Every file records them, so that another node's files are
/// rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOwner {
    pub cluster: [u8; 16],
    pub node: u64,
}

/// The configuration of a write-ahead log.
#[derive(Clone, Debug)]
pub struct Options {
    pub identity: LogOwner,
    /// The size of each segment file. A larger entry gets a segment sized to fit.
    pub segment_bytes: u64,
    /// How long the log must be idle before it saves its end position in the tail marker, a
    /// separate file that recovery uses to detect lost entries. The delay is five times longer
    /// after a batch of 4 KiB or more.
    pub idle_mark: Duration,
    /// The payload size limit of the cache of recent entries. Entries not yet on disk are kept
    /// regardless.
    pub cache_bytes: usize,
    pub files: Arc<dyn Files>,
    /// Called on the writer thread with the duration of each segment fsync.
    pub on_sync: fn(Duration),
    /// Called on the writer thread with `true` before it uses the disk, and `false` afterwards.
    pub on_busy: fn(bool),
}

impl Options {
    /// Returns the default options for a log owned by `identity`.
    pub fn new(identity: LogOwner) -> Self {
        Self {
            identity,
            segment_bytes: 64 << 20,
            idle_mark: Duration::from_millis(10),
            cache_bytes: 8 << 20,
            files: Arc::new(RealFiles),
            on_sync: |_| {},
            on_busy: |_| {},
        }
    }
}

/// A log entry with an opaque payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: u64,
    pub term: u64,
    pub payload: Vec<u8>,
}

/// The last purged entry. `note` holds opaque bytes that the caller stores with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgePoint {
    pub index: u64,
    pub term: u64,
    pub note: Vec<u8>,
}

/// The state of the log as found by recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredLog {
    pub vote: Option<Vec<u8>>,
    pub committed: Option<Vec<u8>>,
    pub purged: Option<PurgePoint>,
    /// The index and term of the last entry or, if the log is empty, of the last purged entry.
    pub last: Option<(u64, u64)>,
    /// Index of the first readable entry.
    pub first: Option<u64>,
    /// The number of bytes that recovery discarded from the end of the log, because a crash had
    /// left them partly written.
    pub trimmed_bytes: u64,
}

/// The log's current metadata, including changes that are not durable yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    pub vote: Option<Vec<u8>>,
    pub committed: Option<Vec<u8>>,
    pub purged: Option<PurgePoint>,
    /// The index and term of the last entry or, if the log is empty, of the last purged entry.
    pub last: Option<(u64, u64)>,
    pub first: Option<u64>,
}

/// Write counters since the log was opened, and the current number of segments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The number of fsyncs of the log's segment files. `marks` counts those of the separate file
    /// that records the log's end position.
    pub syncs: u64,
    pub marks: u64,
    pub appended: u64,
    pub bytes: u64,
    pub segments: u64,
    /// How often [`Log::retire_files`](crate::Log::retire_files) has finished.
    pub retirements: u64,
    /// The index up to which the log must be purged before all retired files are deleted, or `None`
    /// if none is left. After a truncation, it can be past the end of the log.
    pub retired_upto: Option<u64>,
}
