//! Lets a proposer ask the cluster service to advance the replicated clock.
//!
//! The state machine rejects a command whose timestamp is far ahead of the replicated clock. The
//! proposer then requests a clock update here, waits for it, and proposes the command again.

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::Error;

/// The state of the replicated clock after an attempt to advance it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kept {
    Up,
    /// Too few members reported their clocks. Commands stamped with the old replicated time are
    /// still accepted, because a revocation must not wait for clocks.
    Behind,
}

/// Connects proposers with the leader's task that advances the replicated clock.
#[derive(Debug)]
pub struct LogTime {
    behind: Notify,
    kept: watch::Sender<Result<Kept, Error>>,
}

impl Default for LogTime {
    fn default() -> Self {
        Self { behind: Notify::new(), kept: watch::Sender::new(Ok(Kept::Up)) }
    }
}

impl LogTime {
    /// Asks for the replicated clock to be advanced, and waits for the next attempt to finish.
    pub async fn bring_up(&self, until: Instant) -> Result<Kept, Error> {
        let mut kept = self.kept.subscribe();
        self.behind.notify_one();
        match timeout_at(until, kept.changed()).await {
            Ok(Ok(())) => kept.borrow().clone(),
            // No task is advancing the clock: this node is shutting down or is no longer the
            // leader.
            Ok(Err(_)) | Err(_) => Err(Error::NotLeader { leader: None }),
        }
    }

    /// Waits until a proposer needs the replicated clock to be advanced.
    pub async fn is_needed(&self) {
        self.behind.notified().await;
    }

    /// Reports the outcome of a clock update to all waiting proposers.
    pub fn tell(&self, outcome: Result<Kept, Error>) {
        drop(self.kept.send_replace(outcome));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_crowd_is_served_by_one_attempt() {
        let time = LogTime::default();
        let until = Instant::now() + Duration::from_secs(1);
        let keeper = async {
            time.is_needed().await;
            time.tell(Err(Error::ShuttingDown));
        };
        let (one, other, ()) = tokio::join!(time.bring_up(until), time.bring_up(until), keeper);
        assert_eq!((one, other), (Err(Error::ShuttingDown), Err(Error::ShuttingDown)));
        assert_eq!(time.bring_up(until).await, Err(Error::NotLeader { leader: None }), "no keeper");
    }
}
