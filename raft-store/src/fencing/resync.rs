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

use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::consensus::messages::{Leads, Message};
use crate::consensus::raft::{Raft, skip_to_term};
use crate::error::OpenError;
use crate::fatal::Fatal;
use crate::fencing::durable_state::DurableState;
use crate::fencing::fence::{Doubt, Doubts};
use crate::fencing::validation::check_snapshot;
use crate::recovery::{Fetcher, OtherMembers, compare};
use crate::snapshots::{Built, SnapshotDirectory};
use crate::storage::files::in_background;

const AGAIN: Duration = Duration::from_millis(250);
/// How long to wait for the leader to confirm its leadership with a quorum and respond.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for normal replication before fetching a snapshot. The leader resends entries
/// at least every 500 ms.
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Inquiry {
    pub(crate) raft: Raft,
    pub(crate) doubts: Arc<Doubts>,
    pub(crate) durable: DurableState,
    pub(crate) others: OtherMembers,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) fatal: Fatal,
}

/// Why an attempt to lift this node's fence failed.
#[derive(Debug, Error)]
enum Unsettled {
    #[error("node {0} does not answer")]
    Silent(NodeId),
    #[error("no other node is a leader with a quorum")]
    NoLeader,
    #[error("the log is behind the leader's")]
    Behind,
    #[error(transparent)]
    Confirmed(#[from] OpenError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Inquiry {
    pub(crate) async fn run(self) {
        let (mut doubts, mut logged) = (self.doubts.watch(), String::new());
        while doubts.wait_for(Option::is_some).await.is_ok() {
            match self.settle().await {
                Ok(()) => logged.clear(),
                Err(Unsettled::Confirmed(error)) => return self.fatal.raise(error.to_string()),
                Err(why) if why.to_string() == logged => {}
                Err(why) => {
                    tracing::warn!(%why, "this node remains fenced");
                    logged = why.to_string();
                }
            }
            sleep(AGAIN).await;
        }
    }

    async fn settle(&self) -> Result<(), Unsettled> {
        let answered = compare(&self.doubts, &self.others).await?;
        let Some(doubt) = self.doubts.current() else { return Ok(()) };
        let leads = self.leader().await;
        // Prefer the leader's voter list, because this node may have lost the latest membership
        // entry.
        let own = || {
            self.raft.metrics().borrow_watched().membership_config.voter_ids().map(NodeId).collect()
        };
        let voters = leads.as_ref().map_or_else(own, |leads| leads.voters.clone());
        let is_silent = |voter: &NodeId| *voter != self.others.me && !answered.contains(voter);
        if let Some(silent) = voters.into_iter().find(is_silent) {
            return Err(Unsettled::Silent(silent));
        }
        let leads = leads.ok_or(Unsettled::NoLeader)?;
        self.catch_up(&leads).await?;
        self.leave_terms_behind(&doubt, &leads).await?;
        Ok(self.doubts.end(&doubt)?)
    }

    /// Asks the current leader to confirm its leadership with a quorum and report the end of its
    /// log.
    async fn leader(&self) -> Option<Leads> {
        let vote = self.raft.metrics().borrow_watched().vote;
        let leader = self.others.find(NodeId(vote.leader_id().voted_for))?;
        let leads: Leads = self.others.ask(&leader, &Message::Leads, LEADER_TIMEOUT).await.ok()?;
        (vote.committed && leads.vote == vote).then_some(leads)
    }

    /// Catches up with the leader's log, fetching a snapshot if necessary. Replication alone may
    /// not be enough: a fenced node sends no acknowledgements, so the leader keeps resending the
    /// same batch.
    async fn catch_up(&self, Leads { vote, last, .. }: &Leads) -> Result<(), Unsettled> {
        let deadline = Instant::now() + ENTRIES_TIMEOUT;
        while Instant::now() < deadline {
            if self.durable.holds_durably(last) {
                return Ok(());
            }
            sleep(ENTRIES_TIMEOUT / 50).await;
        }
        let leader =
            self.others.find(NodeId(vote.leader_id().voted_for)).ok_or(Unsettled::NoLeader)?;
        let fetcher = Fetcher { others: self.others.clone(), runtime: Handle::current() };
        let fetched = fetcher.fetch_from(&[leader], &self.snapshots, last.index()).await;
        let snapshot = fetched.map_err(io::Error::other)?;
        let (path, meta) = (snapshot.path.clone(), snapshot.meta.clone());
        let installing = async {
            check_snapshot(vote, &meta, vote.leader_id().term).map_err(io::Error::other)?;
            self.raft
                .install_full_snapshot(*vote, Built { meta, snapshot })
                .await
                .map_err(io::Error::other)
        };
        let installed = installing.await;
        // Remove the temporary file. It is already gone if the snapshot was installed.
        let snapshots = Arc::clone(&self.snapshots);
        let _ = in_background(move || snapshots.disk().remove(&path)).await;
        installed?;
        if self.durable.holds_durably(last) { Ok(()) } else { Err(Unsettled::Behind) }
    }

    /// Ensures that this node cannot vote again in a term in which it reportedly voted. Following a
    /// leader of that term or a later one already guarantees this.
    async fn leave_terms_behind(&self, doubt: &Doubt, leads: &Leads) -> io::Result<()> {
        if leads.vote.leader_id().term >= doubt.term {
            return Ok(());
        }
        skip_to_term(&self.raft, doubt.term + 1).await
    }
}
