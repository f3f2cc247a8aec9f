//! Polling with a time limit.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::RunError;

const INTERVAL: Duration = Duration::from_millis(50);
/// The interval for checks that put no load on the cluster, and for waits that a test times.
pub(crate) const SHORT_INTERVAL: Duration = Duration::from_millis(20);

/// Paces a loop that waits for a condition.
pub(crate) struct Poller {
    started: Instant,
    limit: Duration,
    interval: Duration,
}

impl Poller {
    pub(super) fn new(limit: Duration) -> Self {
        Self::with_interval(limit, INTERVAL)
    }

    pub(crate) fn with_interval(limit: Duration, interval: Duration) -> Self {
        Self { started: Instant::now(), limit, interval }
    }

    /// Sleeps until the next attempt. After the time limit, fails with `reason`, which says why the
    /// last attempt did not succeed.
    pub(crate) async fn retry(&self, reason: impl Display) -> Result<(), RunError> {
        if self.started.elapsed() > self.limit {
            return Err(RunError::Timeout { limit: self.limit, reason: reason.to_string() });
        }
        sleep(self.interval).await;
        Ok(())
    }
}
