//! Tracks readiness probes from load balancers and orchestrators.
//!
//! A node that is shutting down keeps serving until they have seen that it is not ready. If nothing
//! probes the node, it does not wait.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// If no readiness probe arrives for this long, the node assumes that no load balancer is watching
/// it.
const ASKS: Duration = Duration::from_secs(30);
/// The number of consecutive failed probes after which a load balancer is assumed to drop the node.
/// The change takes `SPREAD` to propagate.
const REFUSALS: u32 = 2;
const SPREAD: Duration = Duration::from_secs(1);

/// Estimates from readiness probes whether load balancers still route requests to this node.
#[derive(Debug, Default)]
pub struct Steering(Mutex<Asked>);

#[derive(Clone, Copy, Debug, Default)]
struct Asked {
    last: Option<Instant>,
    refusals: u32,
    /// When the number of consecutive failed probes reached the threshold.
    refused: Option<Instant>,
}

impl Steering {
    /// Records the result of a readiness probe.
    pub fn tell(&self, send: bool) {
        let now = Instant::now();
        let mut asked = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        asked.last = Some(now);
        if send {
            (asked.refusals, asked.refused) = (0, None);
        } else {
            asked.refusals += 1;
            if asked.refusals == REFUSALS {
                asked.refused = Some(now);
            }
        }
    }

    /// Returns whether load balancers appear to have stopped routing requests to this node.
    pub fn is_over(&self) -> bool {
        let asked = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        asked.last.is_none_or(|at| at.elapsed() > ASKS)
            || asked.refused.is_some_and(|at| at.elapsed() >= SPREAD)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn it_is_over_when_all_know_or_nobody_asks() {
        let steering = Steering::default();
        assert!(steering.is_over(), "nobody asks");
        steering.tell(true);
        assert!(!steering.is_over());
        steering.tell(false);
        advance(SPREAD).await;
        assert!(!steering.is_over(), "one refusal may be chance");
        steering.tell(false);
        assert!(!steering.is_over(), "it takes a moment until all know");
        advance(SPREAD).await;
        assert!(steering.is_over());
        steering.tell(false);
        assert!(steering.is_over(), "and it stays so");
        steering.tell(true);
        assert!(!steering.is_over(), "it was sent callers again");
        advance(ASKS + SPREAD).await;
        assert!(steering.is_over(), "whoever asked is gone");
    }
}
