//! The log's time is kept by the cluster, and needed by whoever proposes.
//!
//! A command that is far ahead of the log's time is refused. Whoever proposed it asks here for the
//! time to be brought up, waits, and proposes it again.

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::Error;

/// How the log's time stands after an attempt to bring it up.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kept {
    Up,
    /// Too few clocks answer to move it. What is proposed at the log's own time is taken in: a revocation must
    /// not wait for clocks.
    Behind,
}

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
    /// Returns once somebody tried to bring the time up.
    pub async fn bring_up(&self, until: Instant) -> Result<Kept, Error> {
        let mut kept = self.kept.subscribe();
        self.behind.notify_one();
        match timeout_at(until, kept.changed()).await {
            Ok(Ok(())) => kept.borrow().clone(),
            // Nobody keeps the time here: this node is ending, or does not lead any more.
            Ok(Err(_)) | Err(_) => Err(Error::NotLeader { leader: None }),
        }
    }

    /// For whoever keeps the time: returns when somebody needs it.
    pub async fn is_needed(&self) {
        self.behind.notified().await;
    }

    /// For whoever keeps the time: how the last attempt went.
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
