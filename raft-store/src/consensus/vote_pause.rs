//! Counts the election timeout from the time at which a vote is stored.
//!
//! openraft counts it from when it decides on the vote. On a slow disk, the timeout has passed when
//! the write ends, and the node would disrupt the election that it has just voted in.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The time after a slow write of a vote in which this node asks for no pre-votes.
#[derive(Debug, Default)]
pub(crate) struct VotePause {
    election_timeout: Duration,
    end: Mutex<Option<Instant>>,
}

impl VotePause {
    pub(crate) fn new(election_timeout: Duration) -> Self {
        Self { election_timeout, end: Mutex::default() }
    }

    /// Pauses pre-votes for as long as the write of a vote took, up to one election timeout.
    pub(crate) fn record_write(&self, time: Duration) {
        *self.end() = Some(Instant::now() + time.min(self.election_timeout));
    }

    pub(crate) fn is_active(&self) -> bool {
        self.end().is_some_and(|end| Instant::now() < end)
    }

    fn end(&self) -> MutexGuard<'_, Option<Instant>> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
