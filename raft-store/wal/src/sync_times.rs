//! Estimates how long a disk takes to make a write durable.

use std::time::Duration;

/// The times of the last few writes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SyncTimes([Duration; 3]);

impl SyncTimes {
    pub(crate) fn record(&mut self, time: Duration) {
        self.0.rotate_left(1);
        self.0[2] = time;
    }

    /// Returns the shortest of them, so that one stall does not make a disk look slow.
    pub(crate) fn estimate(&self) -> Duration {
        self.0.into_iter().min().unwrap_or_default()
    }
}
