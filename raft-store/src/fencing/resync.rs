//! Lifts the fence on a node that may have lost votes or log entries. Instead of deciding whether
//! the loss was real, the node recovers everything it could have lost:
//!
//! 1. It queries every other voter, to learn of each vote that they may rely on.
//! 2. It catches up with a leader that has a quorum without it. That leader's log has every entry
//!    that others may rely on.
//! 3. It advances past all terms in which it reportedly voted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use model_types::{NodeId, NodeLabel};
use openraft::async_runtime::watch::WatchReceiver;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::consensus::messages::{LeaderConfirmation, RaftMessage};
use crate::consensus::raft::{Raft, skip_to_term};
use crate::error::OpenError;
use crate::fatal::FatalSignal;
use crate::fencing::durable_state::DurableState;
use crate::fencing::fence::{FenceReason, FenceState};
use crate::fencing::validation::check_snapshot;
use crate::recovery::{RecoveryClient, SnapshotFetcher, compare};
use crate::snapshots::{RaftSnapshot, SnapshotDirectory};
use crate::storage::files::run_blocking;

const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long to wait for the leader to confirm its leadership with a quorum and respond.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for normal replication before fetching a snapshot. The leader resends entries
/// at least every 500 ms.
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct ResyncTask {
    pub(crate) raft: Raft,
    pub(crate) fence_state: Arc<FenceState>,
    pub(crate) durable: DurableState,
    pub(crate) client: RecoveryClient,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) fatal: FatalSignal,
}

/// Why a node that may have lost data failed to resync with its peers, and so still may not vote.
#[derive(Debug, Error)]
enum ResyncError {
    #[error("{0} does not respond")]
    NoResponse(NodeLabel),
    #[error("no other node is a leader with a quorum")]
    NoLeader,
    #[error("the log is behind the leader's")]
    Behind,
    #[error(transparent)]
    LossConfirmed(#[from] OpenError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl ResyncTask {
    pub(crate) async fn run(self) {
        let mut fence_state = self.fence_state.watch();
        let mut logged = String::new();
        while fence_state.wait_for(Option::is_some).await.is_ok() {
            match self.try_resync().await {
                Ok(()) => logged.clear(),
                Err(ResyncError::LossConfirmed(error)) => {
                    return self.fatal.raise(error.to_string());
                }
                Err(why) if why.to_string() == logged => {}
                Err(why) => {
                    tracing::warn!(%why, "this node remains fenced");
                    logged = why.to_string();
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn try_resync(&self) -> Result<(), ResyncError> {
        let responders = compare(&self.fence_state, &self.client).await?;
        let Some(reason) = self.fence_state.current() else { return Ok(()) };
        let confirmation = self.confirm_leader().await;
        // Prefer the leader's voter list, because this node may have lost the latest membership
        // entry.
        let local_voters = || {
            self.raft.metrics().borrow_watched().membership_config.voter_ids().map(NodeId).collect()
        };
        let voters = confirmation
            .as_ref()
            .map_or_else(local_voters, |confirmation| confirmation.voters.clone());
        let is_silent =
            |voter: &NodeId| *voter != self.client.own_id && !responders.contains(voter);
        if let Some(silent) = voters.into_iter().find(is_silent) {
            return Err(ResyncError::NoResponse(self.client.addresses.label(silent)));
        }
        let confirmation = confirmation.ok_or(ResyncError::NoLeader)?;
        self.catch_up(&confirmation).await?;
        self.skip_voted_terms(&reason, &confirmation).await?;
        Ok(self.fence_state.lift(&reason)?)
    }

    /// Asks the current leader to confirm its leadership with a quorum and report the end of its
    /// log.
    async fn confirm_leader(&self) -> Option<LeaderConfirmation> {
        let vote = self.raft.metrics().borrow_watched().vote;
        let leader = self.client.find(NodeId(vote.leader_id().voted_for))?;
        let confirmation: LeaderConfirmation = self
            .client
            .query(&leader, &RaftMessage::LeaderConfirmation, LEADER_TIMEOUT)
            .await
            .ok()?;
        (vote.committed && confirmation.vote == vote).then_some(confirmation)
    }

    /// Catches up with the leader's log, downloading a snapshot if necessary. Normal replication
    /// may stall: this node withholds acknowledgements while it is suspected of data loss, so the
    /// leader keeps resending the same entries.
    async fn catch_up(
        &self,
        LeaderConfirmation { vote, last, .. }: &LeaderConfirmation,
    ) -> Result<(), ResyncError> {
        let deadline = Instant::now() + ENTRIES_TIMEOUT;
        while Instant::now() < deadline {
            if self.durable.holds_durably(last) {
                return Ok(());
            }
            sleep(ENTRIES_TIMEOUT / 50).await;
        }
        let leader =
            self.client.find(NodeId(vote.leader_id().voted_for)).ok_or(ResyncError::NoLeader)?;
        let fetcher = SnapshotFetcher { client: self.client.clone(), runtime: Handle::current() };
        let fetched = fetcher.fetch_from(&[leader], &self.snapshots, last.index()).await;
        let snapshot = fetched.map_err(io::Error::other)?;
        let path = snapshot.path.clone();
        let meta = snapshot.meta.clone();
        let installing = async {
            check_snapshot(vote, &meta, vote.leader_id().term).map_err(io::Error::other)?;
            self.raft
                .install_full_snapshot(*vote, RaftSnapshot { meta, snapshot })
                .await
                .map_err(io::Error::other)
        };
        let installed = installing.await;
        // Remove the temporary file. It is already gone if the snapshot was installed.
        let snapshots = Arc::clone(&self.snapshots);
        let _ = run_blocking(move || snapshots.disk().remove(&path)).await;
        installed?;
        if self.durable.holds_durably(last) { Ok(()) } else { Err(ResyncError::Behind) }
    }

    /// Ensures that this node cannot vote twice in a term for which, according to its peers, it
    /// cast a vote that it has since lost. Nothing needs doing if it already follows a leader of
    /// that term or a later one.
    async fn skip_voted_terms(
        &self,
        reason: &FenceReason,
        confirmation: &LeaderConfirmation,
    ) -> io::Result<()> {
        if confirmation.vote.leader_id().term >= reason.term {
            return Ok(());
        }
        skip_to_term(&self.raft, reason.term + 1).await
    }
}
