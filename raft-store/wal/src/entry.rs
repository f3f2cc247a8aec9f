//! The values that a log takes and returns.

use std::sync::Arc;
use std::time::Duration;

use crate::files::{Files, RealFiles};

/// The owner of a log. It is written in every file; a directory of another node is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: [u8; 16],
    pub node: u64,
}

#[derive(Clone, Debug)]
pub struct Options {
    pub identity: Identity,
    /// Size of a segment. An entry larger than that gets a segment of its own size.
    pub segment_bytes: u64,
    /// How long the log is idle before the tail marker is moved to its end. Five times as long after a batch of 4 KiB.
    pub idle_mark: Duration,
    /// Payload bytes of recent entries cached in memory. Entries not yet written do not count.
    pub cache_bytes: usize,
    pub files: Arc<dyn Files>,
    /// Told how long each sync of a segment took, on the thread that writes.
    pub on_sync: fn(Duration),
}

impl Options {
    pub fn new(identity: Identity) -> Self {
        Self {
            identity,
            segment_bytes: 64 << 20,
            idle_mark: Duration::from_millis(10),
            cache_bytes: 8 << 20,
            files: Arc::new(RealFiles),
            on_sync: |_| {},
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: u64,
    pub term: u64,
    pub payload: Vec<u8>,
}

/// The entries up to and including `index` were purged. `note` is the owner's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Purged {
    pub index: u64,
    pub term: u64,
    pub note: Vec<u8>,
}

/// What a log held when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    pub vote: Option<Vec<u8>>,
    pub committed: Option<Vec<u8>>,
    pub purged: Option<Purged>,
    /// Index and term of the last entry, or of the purge if no entry is left.
    pub last: Option<(u64, u64)>,
    /// Index of the first readable entry.
    pub first: Option<u64>,
    /// Bytes of an unfinished batch, removed from the end.
    pub trimmed_bytes: u64,
}

/// What readers see now; some of it may not be durable yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    pub vote: Option<Vec<u8>>,
    pub committed: Option<Vec<u8>>,
    pub purged: Option<Purged>,
    /// As [`Recovered::last`].
    pub last: Option<(u64, u64)>,
    pub first: Option<u64>,
}

/// Counted since the log was opened, except `segments`, the present number of segments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Syncs of segments. Syncs of the tail marker are counted in `marks`.
    pub syncs: u64,
    pub marks: u64,
    pub appended: u64,
    pub bytes: u64,
    pub segments: u64,
}
