//! Ends a [`Doubt`] without finding out who was right: the node makes good whatever it can have
//! lost.
//!
//! 1. It asks every other voter. That tells it of each vote that somebody may count on.
//! 2. It gets the whole log of a leader that has a quorum without it. That log has each entry that
//!    somebody may count on.
//! 3. It leaves the terms behind in which it is said to have voted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::credibility::check_snapshot;
use crate::doubt::{Doubt, Doubts};
use crate::durable_state::DurableState;
use crate::error::OpenError;
use crate::fatal::Fatal;
use crate::files::in_background;
use crate::messages::{Leads, Message};
use crate::raft::{Raft, skip_to_term};
use crate::recovery::{Fetcher, OtherMembers, compare};
use crate::snapshots::{Built, SnapshotDirectory};

const AGAIN: Duration = Duration::from_millis(250);
/// For the leader to ask its quorum, and to answer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// For the leader's entries to arrive by themselves. It sends them again after 500 ms at most.
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Inquiry {
    pub(crate) raft: Raft,
    pub(crate) doubts: Arc<Doubts>,
    pub(crate) durable: DurableState,
    pub(crate) others: OtherMembers,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) fatal: Fatal,
}

/// Why a doubt stays.
#[derive(Debug, Error)]
enum Unsettled {
    #[error("node {0} does not answer")]
    Silent(NodeId),
    #[error("no other node leads with a quorum")]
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
                    tracing::warn!(%why, "this node stays in doubt");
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
        // The leader's voters count: this node may have lost the entry that names them.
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

    /// What the leader says whom this node follows.
    async fn leader(&self) -> Option<Leads> {
        let vote = self.raft.metrics().borrow_watched().vote;
        let leader = self.others.find(NodeId(vote.leader_id().voted_for))?;
        let leads: Leads = self.others.ask(&leader, &Message::Leads, LEADER_TIMEOUT).await.ok()?;
        (vote.committed && leads.vote == vote).then_some(leads)
    }

    /// Without acknowledgements the leader sends no more than the entries that follow the last one
    /// which was acknowledged. Whatever else is missing comes with a snapshot.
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
        // An installation renames the file.
        let snapshots = Arc::clone(&self.snapshots);
        let _ = in_background(move || snapshots.disk().remove(&path)).await;
        installed?;
        if self.durable.holds_durably(last) { Ok(()) } else { Err(Unsettled::Behind) }
    }

    /// Who follows a leader gives no vote in its term or an earlier one.
    async fn leave_terms_behind(&self, doubt: &Doubt, leads: &Leads) -> io::Result<()> {
        if leads.vote.leader_id().term >= doubt.term {
            return Ok(());
        }
        skip_to_term(&self.raft, doubt.term + 1).await
    }
}
