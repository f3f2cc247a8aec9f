//! Whose turn it is when decisions supersede one another.
//!
//! A change of rules supersedes all that was decided in its scope. Such changes are made one at a time, and
//! whoever was superseded once holds them up while he is decided again. So no stream of them can keep a
//! revocation or a use from its commit. Nothing is unsafe without a turn, so a slow request loses its own.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{timeout, timeout_at};

use crate::metrics::SUPERSEDED;
use crate::release::NOT_LEADER;
use crate::{ChangeAccess, Error, Invocation, Lane};

/// A change is rarely superseded twice.
const TRIES: usize = 8;

/// Enough to decide and to propose. Who makes a key pair meanwhile holds up no revocation for longer.
const LASTS: Duration = Duration::from_millis(250);

/// A lock that is given up when this is dropped, or when its time is over.
#[derive(Debug)]
pub(crate) struct Lease(oneshot::Sender<()>);

impl Lease {
    fn of(guard: impl Send + 'static) -> Self {
        let (held, dropped) = oneshot::channel();
        tokio::spawn(async move {
            drop(timeout(LASTS, dropped).await);
            drop(guard);
        });
        Self(held)
    }
}

/// Nobody else has a turn while this is held.
#[derive(Debug, Default)]
pub struct Turn {
    alone: Option<Lease>,
    tries: usize,
}

impl Lane {
    /// For a change of rules, from its decision to its commit. Who may not make it holds nobody up.
    pub async fn turn(&self, invocation: &Invocation) -> Result<Turn, Error> {
        self.admit::<ChangeAccess>(invocation).await?.spend();
        invocation.trace.lock().takes_turns = true;
        let mut turn = Turn::default();
        turn.take(self, invocation).await?;
        Ok(turn)
    }

    /// For a use, beside all other uses.
    pub(crate) async fn shared_turn(&self, invocation: &Invocation) -> Result<Lease, Error> {
        let turn = Arc::clone(self.turns()).read_owned();
        timeout_at(invocation.deadline, turn).await.map(Lease::of).map_err(|_| NOT_LEADER)
    }
}

impl Turn {
    /// After [`Error::Superseded`], before the request is served again.
    pub async fn again(&mut self, lane: &Lane, invocation: &Invocation) -> Result<(), Error> {
        SUPERSEDED.inc();
        invocation.trace.set_leaf(None);
        self.tries += 1;
        if self.tries == TRIES {
            return Err(NOT_LEADER);
        }
        // A change of rules takes its turn by itself.
        if invocation.trace.lock().takes_turns { Ok(()) } else { self.take(lane, invocation).await }
    }

    async fn take(&mut self, lane: &Lane, invocation: &Invocation) -> Result<(), Error> {
        if self.alone.as_ref().is_none_or(|Lease(held)| held.is_closed()) {
            let turn = timeout_at(invocation.deadline, Arc::clone(lane.turns()).write_owned());
            self.alone = Some(Lease::of(turn.await.map_err(|_| NOT_LEADER)?));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::RwLock;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_turn_ends_when_it_is_given_up_or_its_time_is_over() {
        let (turns, began) = (Arc::new(RwLock::new(())), Instant::now());
        drop(Lease::of(Arc::clone(&turns).write_owned().await));
        let slow = Lease::of(Arc::clone(&turns).write_owned().await);
        assert_eq!(began.elapsed(), Duration::ZERO);
        drop(turns.write().await);
        assert_eq!(began.elapsed(), LASTS);
        assert!(slow.0.is_closed());
    }
}
