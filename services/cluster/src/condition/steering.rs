//! Those who steer callers: balancers and orchestrators, which ask a node now and then whether requests
//! should be sent to it, and act when it says no.
//!
//! A node that ends goes on serving until they know. How long that takes they show by asking: nobody
//! waits where nobody asks.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Who asked within this time will ask again.
const ASKS: Duration = Duration::from_secs(30);
/// After so many refusals in a row a node is taken out, and after this time everybody knows.
const REFUSALS: u32 = 2;
const SPREAD: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct Steering(Mutex<Asked>);

#[derive(Clone, Copy, Debug, Default)]
struct Asked {
    last: Option<Instant>,
    refusals: u32,
    /// When it was refused often enough.
    refused: Option<Instant>,
}

impl Steering {
    /// Somebody who steers callers is told whether to send them here.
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

    /// Whether nobody sends callers here any more, as far as this node can tell.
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
