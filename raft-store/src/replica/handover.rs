//! Transfers leadership to another voter, and reclaims it if the transfer fails.
//!
//! Once a transfer starts, openraft rejects proposals and stops heartbeats, so the cluster has no
//! leader until the target is elected. If that never happens, openraft starts an election, but
//! only while this node may campaign. This module covers the other case.

use std::sync::Arc;
use std::time::Duration;

use model_types::NodeId;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::{RwLock, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use transport::BoxFuture;

use crate::consensus::leader_watch::CurrentLeader;
use crate::consensus::raft::{Raft, skip_to_term};
use crate::error::TransferError;
use crate::replica::Replica;
use crate::types::index_of;

impl Replica {
    /// Transfers leadership to voter `to` and waits until it is elected. Proposals are rejected
    /// meanwhile. If the transfer fails, this node or another one becomes the leader.
    pub fn transfer_leader(
        &self,
        to: NodeId,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<(), TransferError>> {
        Box::pin(async move {
            let guard = Arc::clone(&self.0.transfer_lock).lock_owned();
            let guard = timeout_at(deadline, guard).await.map_err(|_| TransferError::Timeout)?;
            let term = self.leader_term().map_err(|leader| TransferError::NotLeader { leader })?;
            if !self.status().voters.iter().all(|voter_set| voter_set.contains(&to)) {
                return Err(TransferError::NotVoter(to));
            }
            // The target and the other voters must write the last entries, and then their votes.
            let voters = self.status().voters.into_iter().flatten();
            let others = voters.filter(|voter| *voter != self.0.node && self.is_responding(*voter));
            let sync_time = others.map(|voter| self.sync_time(voter)).max().unwrap_or_default();
            let handover = LeadershipTransfer {
                raft: self.0.raft.clone(),
                leader: self.watch_leader(),
                proposal_lock: Arc::clone(&self.0.proposal_lock),
                election_time: self.0.election_time + 6 * sync_time,
                term,
                to,
            };
            if !handover.wait_for_target(deadline).await {
                return Err(TransferError::Timeout);
            }
            // Use a separate task so that the transfer completes even if the caller gives up. A
            // half-finished transfer leaves no leader.
            let transfer = self.0.runtime.handle().spawn(async move {
                let outcome = handover.run().await;
                drop(guard);
                outcome
            });
            match timeout_at(deadline, transfer).await {
                Ok(Ok(outcome)) => outcome,
                Ok(Err(_)) => Err(TransferError::Stopped),
                Err(_) => Err(TransferError::Timeout),
            }
        })
    }
}

struct LeadershipTransfer {
    raft: Raft,
    leader: watch::Receiver<CurrentLeader>,
    proposal_lock: Arc<RwLock<()>>,
    /// The time needed to detect a leader failure and elect a new leader.
    election_time: Duration,
    /// This node's term as leader when the transfer began.
    term: u64,
    to: NodeId,
}

impl LeadershipTransfer {
    /// Waits until the transfer target is responsive and has replicated the log as of this call. A
    /// lagging target would decline the transfer.
    async fn wait_for_target(&self, deadline: Instant) -> bool {
        const RETRY_INTERVAL: Duration = Duration::from_millis(5);
        let wait_deadline = deadline.min(Instant::now() + self.election_time);
        let target_index = self.raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
        loop {
            {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow_watched();
                let matched = metrics.replication.as_ref().and_then(|all| all.get(&self.to.0));
                let matched = matched.map_or(0, |position| index_of(position.as_ref()));
                let last_response =
                    metrics.heartbeat.as_ref().and_then(|all| *all.get(&self.to.0)?);
                if matched >= target_index
                    && last_response.is_some_and(|at| at.elapsed() < self.election_time)
                {
                    return true;
                }
            }
            if Instant::now() >= wait_deadline {
                return false;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn run(mut self) -> Result<(), TransferError> {
        // Let proposals in flight finish. New ones wait on the lock, and are rejected once the
        // transfer starts.
        let proposals_paused = timeout(self.election_time / 2, self.proposal_lock.write()).await;
        let triggered = self.raft.trigger().transfer_leader(self.to.0).await;
        drop(proposals_paused);
        triggered.map_err(|_| TransferError::Stopped)?;
        let mut leader = self.next_leader().await?;
        if leader.is_none() {
            tracing::warn!(
                to = %self.to,
                "the leadership was not taken over: this node starts an election to reclaim it"
            );
            self.reclaim_leadership().await?;
            leader = self.next_leader().await?;
        }
        let own_id = self.raft.metrics().borrow_watched().id;
        match leader {
            Some(leader) if leader == self.to => Ok(()),
            Some(leader) if leader.0 != own_id => {
                Err(TransferError::NotLeader { leader: Some(leader) })
            }
            Some(_) | None => Err(TransferError::Timeout),
        }
    }

    /// Waits for a leader to be elected in a later term. Returns `None` on timeout.
    async fn next_leader(&mut self) -> Result<Option<NodeId>, TransferError> {
        let term = self.term;
        let later = self.leader.wait_for(|leader| leader.is_some_and(|(now, _)| now > term));
        match timeout(self.election_time, later).await {
            Ok(Ok(leader)) => Ok(leader.map(|(_, leader)| leader)),
            Ok(Err(_)) => Err(TransferError::Stopped),
            Err(_) => Ok(None),
        }
    }

    /// Aborts a stalled transfer: this node steps down by advancing to the next term, and then
    /// starts an election.
    async fn reclaim_leadership(&self) -> Result<(), TransferError> {
        skip_to_term(&self.raft, self.term + 1).await.map_err(|_| TransferError::Stopped)?;
        self.raft.trigger().elect(true).await.map_err(|_| TransferError::Stopped)
    }
}
