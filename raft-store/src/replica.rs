//! The facade: one replica of the cluster's state.
//!
//! What callers ask of it is in the files of `replica/`. How a replica starts is in
//! [`crate::recovered`].

mod export;
mod handover;
mod membership;
mod proposals;
mod reads;

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::ForwardToLeader;
use openraft::{Instant as _, ServerState};
use tokio::runtime::Handle;
use tokio::sync::watch;
use transport::BoxFuture;

pub use self::proposals::Committed;
use crate::audit_files::AuditFiles;
use crate::disk_budget::{AuditRoom, DiskBudget, Storage};
use crate::doubt::Doubt;
use crate::fatal::Fatal;
use crate::handler::Handler;
use crate::leader_watch::Leader;
use crate::raft::{Raft, skip_to_term, term};
use crate::readiness::Progress;
use crate::recovery::RecoveryReport;
use crate::runtime::RaftRuntime;
use crate::snapshots::{SnapshotDirectory, size_estimate};
use crate::state::{State, Store};
use crate::status::{Role, StateDigest, Status};
use crate::subscribers::{Subscriber, Subscribers};
use crate::types::{TypeConfig, index_of};

/// One replica. Clones share it; it ends with [`Replica::stop`] or with the last clone.
#[derive(Clone)]
pub struct Replica(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) log: wal::Log,
    pub(crate) store: Arc<Store>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) handler: Handler,
    pub(crate) leader: watch::Receiver<Leader>,
    pub(crate) subscribers: Subscribers,
    /// How long it takes to notice that nobody leads and to elect another leader.
    pub(crate) election_time: Duration,
    /// Held during a transfer of the leadership: one at a time.
    pub(crate) transferring: Arc<tokio::sync::Mutex<()>>,
    /// Shared by the proposals in flight. A transfer lets them finish, so that no outcome is unknown.
    pub(crate) proposing: Arc<tokio::sync::RwLock<()>>,
    /// Held during a change of the members, whose two entries belong together.
    pub(crate) changing: Arc<tokio::sync::Mutex<()>>,
    pub(crate) fatal: Fatal,
    pub(crate) recovery: RecoveryReport,
    pub(crate) runtime: RaftRuntime,
    /// Held as long as anything here may write to the directory; released last.
    pub(crate) lock: Mutex<Option<File>>,
}

impl Replica {
    /// The node mounts this in its `transport::Service`, for the lanes `Raft` and `Snapshot`.
    pub fn handler(&self) -> Handler {
        self.0.handler.clone()
    }

    /// Has somebody told what is applied from here on.
    pub fn subscribe(&self, subscriber: Arc<dyn Subscriber>) {
        self.0.subscribers.add(subscriber);
    }

    /// Read access to the records, for code that exists before this handle or outlives it.
    pub fn state(&self) -> State {
        State(Arc::clone(&self.0.store))
    }

    pub fn audit(&self) -> AuditFiles {
        AuditFiles(Arc::clone(&self.0.store))
    }

    /// Measures the disk of the audit files.
    pub fn audit_room(&self) -> io::Result<AuditRoom> {
        self.0.budget.audit_room(size_estimate(&self.0.store.note()))
    }

    /// Whether this node's disk and those of a quorum have room for the records of uses.
    pub fn has_room_for_uses(&self) -> bool {
        self.0.budget.has_room_for_uses()
    }

    /// Raft's own runtime. Serve the peers on it, so that heartbeats do not wait behind the API.
    pub fn runtime(&self) -> Handle {
        self.0.runtime.handle()
    }

    pub fn status(&self) -> Status {
        let metrics = self.0.raft.metrics().borrow_watched().clone();
        let note = self.0.store.note();
        let membership = metrics.membership_config.membership();
        let replication = metrics.replication.map(|replication| {
            let matched =
                |(node, position): (u64, Option<_>)| (NodeId(node), index_of(position.as_ref()));
            replication.into_iter().map(matched).collect::<BTreeMap<_, _>>()
        });
        let quorum_ack = metrics.last_quorum_acked.map(|at| at.elapsed().as_millis());
        Status {
            id: self.0.node,
            role: role(metrics.state),
            leader: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            commit_index: index_of(metrics.local_committed.as_ref()).max(note.index()),
            applied_index: note.index(),
            durable_index: self.0.store.durable_index(),
            last_log_index: metrics.last_log_index.unwrap_or(0),
            purged_index: index_of(metrics.purged.as_ref()),
            snapshot_index: self.0.snapshots.newest().map_or(0, |file| file.index()),
            voters: membership
                .get_joint_config()
                .iter()
                .map(|half| half.iter().copied().map(NodeId).collect())
                .collect(),
            learners: membership.learner_ids().map(NodeId).collect(),
            replication,
            millis_since_quorum_ack: quorum_ack
                .map(|millis| u64::try_from(millis).unwrap_or(u64::MAX)),
            state_digest: StateDigest { index: note.index(), value: note.digest.to_hex() },
            state_records: note.records,
            state_bytes: note.bytes,
            storage: self.storage(),
            storage_of: self
                .0
                .budget
                .voters()
                .reported()
                .iter()
                .map(|(node, storage)| (NodeId(*node), *storage))
                .collect(),
            recovery: self.0.recovery.clone(),
            scrubbed_at: self.0.store.scrubbed_at(),
        }
    }

    /// Whether this replica has applied everything that its log held at the start, as far as a
    /// leader kept it, and everything that the first leader it heard from called committed. Once
    /// true, it stays true.
    pub fn is_recovered(&self) -> bool {
        self.0.handler.readiness.is_reached(Progress {
            applied: self.0.store.note().index(),
            last: self.0.log.state().last.map_or(0, |(index, _)| index),
            leads: self.0.raft.metrics().borrow_watched().state.is_leader(),
        })
    }

    /// The names of the damaged files in the quarantine. They stay until a person removes them.
    pub fn quarantined(&self) -> Vec<String> {
        self.0.snapshots.quarantined()
    }

    /// The state of this node's disk.
    pub fn storage(&self) -> Storage {
        self.0.budget.storage()
    }

    /// The leader and its term; `None` while no leader is known. A leader that has fallen silent
    /// does not count.
    pub fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.0.leader.clone()
    }

    /// How long ago some leader was known; `None` if there was none since the start.
    pub fn led_ago(&self) -> Option<Duration> {
        self.0.handler.contact.led_ago()
    }

    /// Whether some leader was known within the last `span`: an election is no outage.
    pub fn was_led_within(&self, span: Duration) -> bool {
        self.led_ago().is_some_and(|ago| ago < span)
    }

    /// Whether this node may start an election by itself: a node that could not serve should not.
    /// Either way it votes for others, and may be told to lead.
    pub fn may_campaign(&self, yes: bool) {
        self.0.raft.runtime_config().elect(yes);
    }

    /// Has this replica take part in nothing any more: it neither votes nor acknowledges, and sends
    /// nothing. For good, until the process ends.
    pub fn withdraw(&self) {
        self.0.handler.withdrawn.store(true, Ordering::Relaxed);
    }

    /// Why this node neither votes nor acknowledges, while that is so.
    pub fn watch_doubt(&self) -> watch::Receiver<Option<Doubt>> {
        self.0.handler.doubts.watch()
    }

    /// Ends the doubt on an operator's word, and returns whose word is overruled. The node still gives
    /// no vote in the terms that it was told of.
    pub fn end_doubt(&self) -> BoxFuture<'_, io::Result<Option<NodeId>>> {
        Box::pin(async move {
            let (raft, doubts) = (&self.0.raft, &self.0.handler.doubts);
            let mut overruled = None;
            while let Some(doubt) = doubts.current() {
                doubts.overrule(doubt.by);
                // Past the present term too: its leader may count on entries that are not here.
                skip_to_term(raft, doubt.term.max(term(raft)) + 1).await?;
                doubts.end(&doubt)?;
                overruled = Some(doubt.by);
            }
            Ok(overruled)
        })
    }

    /// Stops Raft, makes everything durable and closes it. Other clones only get errors afterwards.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.0.store.leaves().close();
            if let Err(error) = self.0.raft.shutdown().await {
                tracing::warn!(%error, "raft did not end by itself");
            }
            if let Err(error) = self.0.store.flush().await {
                tracing::warn!(%error, "the state was not flushed; the log has it");
            }
            let inner = Arc::clone(&self.0);
            let closed = tokio::task::spawn_blocking(move || {
                inner.store.close();
                let closed = inner.log.clone().close();
                // A snapshot that is being built is written to its end. Wait for it before another
                // process may use the directory.
                inner.runtime.join();
                closed
            });
            match closed.await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "the log was not closed in order"),
                Err(error) => tracing::warn!(%error, "the log was not closed"),
            }
            self.0.end();
        })
    }

    /// Resolves, with a reason, when this process must stop: a sync failed, the state is damaged,
    /// or the log cannot be applied.
    pub async fn fatal(&self) -> String {
        self.0.fatal.raised().await
    }

    /// Ends everything as a killed process would: nothing is flushed, no peer is told.
    #[cfg(test)]
    pub(crate) fn abandon(self) {
        self.0.runtime.join();
        self.0.store.close();
        self.0.log.clone().close().expect("it closes");
        self.0.end();
    }

    /// The term in which this node leads as far as it knows; otherwise the leader, if one is known.
    fn leading(&self) -> Result<u64, Option<NodeId>> {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state == ServerState::Leader {
            return Ok(metrics.current_term);
        }
        let leader = metrics.current_leader.map(NodeId);
        Err(leader.filter(|leader| *leader != self.0.node))
    }

    /// The leader that openraft refers to, unless it is this node: a leader without a lease names
    /// itself.
    fn other_leader(&self, forward: &ForwardToLeader<TypeConfig>) -> Option<NodeId> {
        forward.leader_id.map(NodeId).filter(|leader| *leader != self.0.node)
    }
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("node", &self.0.node).finish_non_exhaustive()
    }
}

impl Inner {
    fn end(&self) {
        self.store.leaves().close();
        self.runtime.end();
        self.lock.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.end();
    }
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Follower => Role::Follower,
        ServerState::Learner => Role::Learner,
        ServerState::Candidate => Role::Candidate,
        ServerState::Shutdown => Role::Stopped,
    }
}
