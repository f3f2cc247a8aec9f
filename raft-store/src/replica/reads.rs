//! Local reads of the replicated state, and the barrier that makes them linearizable.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use telemetry::stages::{self, Stage};
use tokio::time::{Instant, timeout_at};
use transport::BoxFuture;

use crate::consensus::raft::read_index;
use crate::error::BarrierError;
use crate::replica::Replica;
use crate::state::View;

impl Replica {
    /// Confirms this node's leadership with a quorum (`ReadIndex`) and waits until all previously
    /// committed entries are applied. Reads made afterwards are linearizable.
    pub fn barrier(&self, deadline: Instant) -> BoxFuture<'_, Result<u64, BarrierError>> {
        Box::pin(async move {
            if self.is_diverged() {
                return Err(BarrierError::NotLeader { leader: None });
            }
            let _stage = stages::enter(Stage::Commit);
            let time_limit = deadline.saturating_duration_since(Instant::now());
            let ready =
                timeout_at(deadline, self.0.raft.ensure_linearizable(read_index(time_limit))).await;
            match ready.map_err(|_| BarrierError::Timeout)? {
                Ok(read) => Ok(read.index()),
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                    Err(BarrierError::NotLeader { leader: self.other_leader(&forward) })
                }
                Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                    Err(BarrierError::Timeout)
                }
                Err(RaftError::Fatal(_)) => Err(BarrierError::Stopped),
            }
        })
    }

    /// Returns the index of the last log entry that this node has applied.
    pub fn applied_index(&self) -> u64 {
        self.0.store.applied_index()
    }

    /// Waits until this node has applied the log up to `index`. Works on followers too.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), BarrierError> {
        let _stage = stages::enter(Stage::Commit);
        let mut metrics = self.0.raft.metrics();
        while self.0.store.applied_index() < index {
            let changed = timeout_at(deadline, metrics.changed()).await;
            changed.map_err(|_| BarrierError::Timeout)?.map_err(|_| BarrierError::Stopped)?;
        }
        Ok(())
    }

    /// Runs the closure on a consistent view of the replicated state.
    pub fn read<T>(&self, read_fn: impl FnOnce(&View<'_>) -> T) -> T {
        self.0.store.read(read_fn)
    }

    /// Reads the records and also returns the term, if this node believes it is the leader and has
    /// applied all entries of earlier terms.
    ///
    /// The read can be stale if another leader has been elected, but then no new proposal can
    /// commit in the returned term. A caller that passes the term to [`Replica::propose_in_term`]
    /// therefore needs no read barrier.
    pub fn read_as_leader<T>(&self, read_fn: impl FnOnce(&View<'_>) -> T) -> Option<(u64, T)> {
        let term = self.leader_term().ok().filter(|_| !self.is_diverged())?;
        self.0.store.read_if_applied_in(term, read_fn).map(|result| (term, result))
    }
}
