//! Polling with a time limit.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::RunError;

const INTERVAL: Duration = Duration::from_millis(50);

/// Paces a loop that waits for a condition.
pub(super) struct Poller {
    started: Instant,
    limit: Duration,
}

impl Poller {
    pub(super) fn new(limit: Duration) -> Self {
        Self { started: Instant::now(), limit }
    }

    /// Sleeps until the next attempt. After the time limit, fails with `reason`, which says why the
    /// last attempt did not succeed.
    pub(super) async fn retry(&self, reason: impl Display) -> Result<(), RunError> {
        if self.started.elapsed() > self.limit {
            return Err(RunError::Timeout { limit: self.limit, reason: reason.to_string() });
        }
        sleep(INTERVAL).await;
        Ok(())
    }
}
