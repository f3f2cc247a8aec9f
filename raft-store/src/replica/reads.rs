//! Reading the records: with a barrier for linearizable reads, or as they are here.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::time::{Instant, timeout_at};
use transport::BoxFuture;

use crate::error::BarrierError;
use crate::raft::read_index;
use crate::replica::Replica;
use crate::state::View;

impl Replica {
    /// Proves that this node leads at some moment after the call, and waits until everything that
    /// was committed before is applied here. Reads after it are linearizable.
    pub fn barrier(&self, deadline: Instant) -> BoxFuture<'_, Result<u64, BarrierError>> {
        Box::pin(async move {
            let within = deadline.saturating_duration_since(Instant::now());
            let ready =
                timeout_at(deadline, self.0.raft.ensure_linearizable(read_index(within))).await;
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

    /// Waits until everything up to `index` is applied here, whoever leads.
    pub async fn applied(&self, index: u64, deadline: Instant) -> Result<(), BarrierError> {
        let mut metrics = self.0.raft.metrics();
        while self.0.store.note().index() < index {
            let changed = timeout_at(deadline, metrics.changed()).await;
            changed.map_err(|_| BarrierError::Timeout)?.map_err(|_| BarrierError::Stopped)?;
        }
        Ok(())
    }

    /// Reads the records at one point in time. Nothing is applied while `look` runs. Calling `read`
    /// inside `look` can deadlock.
    pub fn read<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        self.0.store.read(look)
    }

    /// Reads the records and returns the term with the result, if this node leads as far as it
    /// knows and has applied everything that was acknowledged before its term.
    ///
    /// This alone proves nothing: another node may lead by now and have acknowledged changes that
    /// are missing here. But then nothing that is proposed from now on is committed in this term.
    /// So a caller that decides on this read and passes the term to [`Replica::propose_in_term`]
    /// needs no barrier.
    pub fn read_leading<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> Option<(u64, T)> {
        let term = self.leading().ok()?;
        self.0.store.read_if_applied_in(term, look).map(|result| (term, result))
    }
}
