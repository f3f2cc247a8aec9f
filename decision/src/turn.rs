//! Whose turn it is when decisions supersede one another.
//!
//! A change of rules supersedes all that was decided in its scope. Such changes are made one at a time, and
//! whoever was superseded once holds them up while he is decided again. So no stream of them can keep a
//! revocation or a use from its commit.

use std::sync::Arc;

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};
use tokio::time::timeout_at;

use crate::metrics::SUPERSEDED;
use crate::release::NOT_LEADER;
use crate::{ChangeAccess, Error, Invocation, Lane};

/// A change is rarely superseded twice.
const TRIES: usize = 8;

/// Nobody else has a turn while this is held.
#[derive(Debug, Default)]
pub struct Turn {
    alone: Option<OwnedRwLockWriteGuard<()>>,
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
    pub(crate) async fn shared_turn(
        &self,
        invocation: &Invocation,
    ) -> Result<OwnedRwLockReadGuard<()>, Error> {
        let turn = Arc::clone(self.turns()).read_owned();
        timeout_at(invocation.deadline, turn).await.map_err(|_| NOT_LEADER)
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
        if self.alone.is_none() {
            let turn = timeout_at(invocation.deadline, Arc::clone(lane.turns()).write_owned());
            self.alone = Some(turn.await.map_err(|_| NOT_LEADER)?);
        }
        Ok(())
    }
}
