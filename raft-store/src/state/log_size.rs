//! Tracks how much the Raft log has grown since the last snapshot.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the command bytes applied since startup, and how many of them a snapshot covers.
#[derive(Debug, Default)]
pub(crate) struct LogSize {
    applied: AtomicU64,
    in_snapshot: AtomicU64,
}

impl LogSize {
    pub(crate) fn add(&self, bytes: u64) {
        self.applied.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied.load(Ordering::Relaxed)
    }

    /// Restarts the count of log growth after a snapshot has been built. `applied` is the total
    /// size of the commands that had been applied when the build began.
    pub(crate) fn snapshot_taken(&self, applied: u64) {
        self.in_snapshot.fetch_max(applied, Ordering::Relaxed);
    }

    pub(crate) fn since_snapshot(&self) -> u64 {
        let in_snapshot = self.in_snapshot.load(Ordering::Relaxed);
        self.applied.load(Ordering::Relaxed).saturating_sub(in_snapshot)
    }
}
