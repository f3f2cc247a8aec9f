//! Lets a proposer ask the cluster service to advance the replicated clock.
//!
//! The state machine rejects a command whose timestamp is far ahead of the replicated clock. The
//! proposer then requests a clock update here, waits for it, and proposes the command again.

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::Error;

/// The state of the replicated clock after an attempt to advance it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ClockUpdate {
    Current,
    /// The state machine's clock could not be advanced, because too few members reported their
    /// time. Commands can still be committed with that clock's old value as their timestamp, so
    /// that a revocation need not wait for the members' clocks.
    Behind,
}

/// A channel through which code that proposes Raft commands asks the leader's background task to
/// advance the state machine's clock.
#[derive(Debug)]
pub struct LogTime {
    behind: Notify,
    last_update: watch::Sender<Result<ClockUpdate, Error>>,
}

impl Default for LogTime {
    fn default() -> Self {
        Self { behind: Notify::new(), last_update: watch::Sender::new(Ok(ClockUpdate::Current)) }
    }
}

impl LogTime {
    /// Asks the leader's background task to advance the state machine's clock, and waits until the
    /// task has tried to do so.
    pub async fn request_update(&self, deadline: Instant) -> Result<ClockUpdate, Error> {
        let mut updates = self.last_update.subscribe();
        self.behind.notify_one();
        match timeout_at(deadline, updates.changed()).await {
            Ok(Ok(())) => updates.borrow().clone(),
            // No task is advancing the clock: this node is shutting down or is no longer the
            // leader.
            Ok(Err(_)) | Err(_) => Err(Error::NotLeader { leader: None }),
        }
    }

    /// Waits until a proposer needs the replicated clock to be advanced.
    pub async fn update_requested(&self) {
        self.behind.notified().await;
    }

    /// Reports the outcome of a clock update to all waiting proposers.
    pub fn report(&self, outcome: Result<ClockUpdate, Error>) {
        drop(self.last_update.send_replace(outcome));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_update_serves_all_waiting_proposers() {
        let time = LogTime::default();
        let deadline = Instant::now() + Duration::from_secs(1);
        let updater = async {
            time.update_requested().await;
            time.report(Err(Error::ShuttingDown));
        };
        let (one, other, ()) =
            tokio::join!(time.request_update(deadline), time.request_update(deadline), updater);
        assert_eq!((one, other), (Err(Error::ShuttingDown), Err(Error::ShuttingDown)));
        assert_eq!(
            time.request_update(deadline).await,
            Err(Error::NotLeader { leader: None }),
            "the request must fail when no task advances the clock"
        );
    }
}
