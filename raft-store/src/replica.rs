//! The public handle to one replica of the cluster's state.
//!
//! The submodules implement reads, proposals, membership changes, leadership transfer and export.
//! The `startup` module opens a replica.

mod divergence;
mod export;
mod handover;
mod membership;
mod proposals;
mod purge;
mod reads;

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use model_types::NodeId;
use opaque_arc::OpaqueArc;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::ForwardToLeader;
use openraft::{Instant as _, ServerState};
use tokio::runtime::Handle;
use tokio::sync::watch;
use transport::BoxFuture;

pub use self::proposals::CommittedCommand;
pub use self::purge::PurgeError;
use crate::audit_files::AuditFiles;
use crate::consensus::handler::RaftHandler;
use crate::consensus::leader_watch::CurrentLeader;
use crate::consensus::raft::{Raft, skip_to_term, term};
use crate::consensus::readiness::LogProgress;
use crate::consensus::round_trips::RoundTrips;
use crate::consensus::runtime::RaftRuntime;
use crate::disk_budget::{AuditCapacity, DiskBudget, DiskStatus};
use crate::fatal::FatalSignal;
use crate::fencing::fence::FenceReason;
use crate::recovery::RecoveryReport;
use crate::snapshots::{SnapshotDirectory, size_estimate};
use crate::state::{StateReader, StateStore};
use crate::status::{ReplicaStatus, Role, StateDigest};
use crate::subscribers::{Subscriber, Subscribers};
use crate::types::{TypeConfig, index_of};

/// A shared handle to a running replica. The replica stops on [`Replica::stop`] or when the last
/// clone is dropped.
#[derive(Clone)]
pub struct Replica(pub(crate) OpaqueArc<ReplicaInner>);

pub(crate) struct ReplicaInner {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) log: wal::Log,
    pub(crate) store: Arc<StateStore>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) handler: RaftHandler,
    pub(crate) leader: watch::Receiver<CurrentLeader>,
    pub(crate) subscribers: Subscribers,
    /// The time needed to detect a leader failure and elect a new leader.
    pub(crate) election_time: Duration,
    pub(crate) round_trips: Arc<RoundTrips>,
    pub(crate) may_campaign: Arc<AtomicBool>,
    /// Serializes leadership transfers.
    pub(crate) transfer_lock: Arc<tokio::sync::Mutex<()>>,
    /// Each proposal in flight holds a read lock. A leadership transfer takes the write lock, so
    /// that proposals finish first and have a known outcome.
    pub(crate) proposal_lock: Arc<tokio::sync::RwLock<()>>,
    /// Serializes membership changes, each of which writes two log entries.
    pub(crate) membership_lock: Arc<tokio::sync::Mutex<()>>,
    pub(crate) archive_progress: crate::ArchiveProgress,
    pub(crate) fatal: FatalSignal,
    pub(crate) recovery: RecoveryReport,
    pub(crate) runtime: RaftRuntime,
    /// The lock file of the data directory. It is released last, after all writers have stopped.
    pub(crate) lock: Mutex<Option<File>>,
}

impl Replica {
    /// Returns the handler for peer RPCs on the `Raft` and `Snapshot` channels.
    pub fn handler(&self) -> RaftHandler {
        self.0.handler.clone()
    }

    /// Registers a subscriber to be notified of every change applied from now on.
    pub fn subscribe(&self, subscriber: Arc<dyn Subscriber>) {
        self.0.subscribers.add(subscriber);
    }

    /// Returns a read-only handle to the replicated key-value state. The handle can outlive this
    /// `Replica`.
    pub fn state(&self) -> StateReader {
        StateReader(Arc::clone(&self.0.store))
    }

    /// Returns a handle to this node's audit log files.
    pub fn audit(&self) -> AuditFiles {
        AuditFiles(Arc::clone(&self.0.store))
    }

    pub fn archive_progress(&self) -> &crate::ArchiveProgress {
        &self.0.archive_progress
    }

    /// Measures the disk space available to the audit files.
    pub fn audit_capacity(&self) -> io::Result<AuditCapacity> {
        self.0.budget.audit_capacity(size_estimate(&self.0.store.meta()))
    }

    /// Whether this node and a quorum have disk space for the audit records of cryptographic
    /// operations.
    pub fn has_space_for_operations(&self) -> bool {
        self.0.budget.has_space_for_operations()
    }

    /// The network's round trip to the nearest quorum, if this leader pipelines its entries to it.
    /// A proposal then commits no later if others are in flight.
    pub fn pipelined_round_trip(&self) -> Option<Duration> {
        self.0.round_trips.of_distant_quorum()
    }

    /// How long a member's disk takes for a sync. Only the leader knows that of other members.
    pub fn sync_time(&self, node: NodeId) -> Duration {
        if node == self.0.node {
            self.0.log.sync_time()
        } else {
            self.0.round_trips.sync_time(node.0)
        }
    }

    /// Whether a member has responded to this leader within the time of an election.
    pub fn is_responding(&self, node: NodeId) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last_response = metrics.heartbeat.as_ref().and_then(|all| *all.get(&node.0)?);
        last_response.is_some_and(|at| at.elapsed() < self.0.election_time)
    }

    /// Returns Raft's dedicated runtime. Serve peer connections on it, so that API load does not
    /// delay heartbeats.
    pub fn runtime(&self) -> Handle {
        self.0.runtime.handle()
    }

    /// Returns this replica's current role, log positions, membership and disk status.
    pub fn status(&self) -> ReplicaStatus {
        let metrics = self.0.raft.metrics().borrow_watched().clone();
        let state_meta = self.0.store.meta();
        let membership = metrics.membership_config.membership();
        let replication = metrics.replication.map(|replication| {
            let matched =
                |(node, position): (u64, Option<_>)| (NodeId(node), index_of(position.as_ref()));
            replication.into_iter().map(matched).collect::<BTreeMap<_, _>>()
        });
        let quorum_ack = metrics.last_quorum_acked.map(|at| at.elapsed().as_millis());
        ReplicaStatus {
            id: self.0.node,
            role: role(metrics.state),
            leader: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            commit_index: index_of(metrics.local_committed.as_ref()).max(state_meta.index()),
            applied_index: state_meta.index(),
            durable_index: self.0.store.durable_index(),
            last_log_index: metrics.last_log_index.unwrap_or(0),
            purged_index: index_of(metrics.purged.as_ref()),
            snapshot_index: self.0.snapshots.newest().map_or(0, |file| file.index()),
            snapshot_progress: *self.0.snapshots.progress(),
            voters: membership
                .get_joint_config()
                .iter()
                .map(|voter_set| voter_set.iter().copied().map(NodeId).collect())
                .collect(),
            learners: membership.non_write_voter_ids().map(NodeId).collect(),
            replication,
            millis_since_quorum_ack: quorum_ack
                .map(|millis| u64::try_from(millis).unwrap_or(u64::MAX)),
            state_digest: StateDigest {
                index: state_meta.index(),
                value: state_meta.digest.to_hex(),
            },
            state_records: state_meta.records,
            state_bytes: state_meta.bytes,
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

    /// Whether this replica has caught up since startup: it has applied its own log (except
    /// truncated entries) and reached the first commit index that a leader sent. Once true, it
    /// stays true.
    pub fn is_recovered(&self) -> bool {
        let readiness = &self.0.handler.readiness;
        readiness.was_reached()
            || readiness.is_reached(LogProgress {
                applied: self.0.store.applied_index(),
                last: self.0.log.state().last.map_or(0, |(index, _)| index),
                is_leader: self.0.raft.metrics().borrow_watched().state.is_leader(),
            })
    }

    /// Returns how many committed log entries this follower has not applied, as of the last message
    /// from a leader. Returns `None` if it has had no such message.
    pub fn lag(&self) -> Option<u64> {
        let committed = self.0.handler.contact.leader_commit()?;
        Some(self.0.store.read(|view| committed.saturating_sub(view.index())))
    }

    /// Lists the corrupt files in the quarantine directory. They stay there until an operator
    /// or [`Self::purge_old_files`] removes them.
    pub fn quarantined(&self) -> Vec<String> {
        self.0.snapshots.quarantined()
    }

    /// Returns this node's free disk space and whether it counts as ok, low or full.
    pub fn storage(&self) -> DiskStatus {
        self.0.budget.storage()
    }

    /// The leader and its term; `None` while no leader is known. A leader that has fallen silent
    /// does not count.
    pub fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.0.leader.clone()
    }

    /// Returns the time since this node last knew of a live leader, or `None` if it has seen none
    /// since startup.
    pub fn time_since_leader(&self) -> Option<Duration> {
        self.0.handler.contact.time_since_leader()
    }

    /// Whether this node knew of a live leader within the last `span`. Use this to distinguish a
    /// brief election from an outage.
    pub fn had_leader_within(&self, span: Duration) -> bool {
        self.time_since_leader().is_some_and(|ago| ago < span)
    }

    /// Whether this node leads, and a quorum has responded so recently that it still denies its
    /// votes to other candidates. This relies on clocks, so reads must not use it.
    pub fn holds_lease(&self) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        let lease = Duration::from_millis(self.0.raft.config().election_timeout_max);
        metrics.state.is_leader()
            && self.0.handler.contact.time_since_contact(&metrics).is_some_and(|age| age < lease)
    }

    /// Sets whether this node may start elections. Disable this while it cannot serve requests. It
    /// still votes and accepts leadership transfers.
    pub fn set_may_campaign(&self, enabled: bool) {
        self.0.may_campaign.store(enabled, Ordering::Relaxed);
        self.0.raft.runtime_config().elect(enabled);
    }

    /// Stops participating in Raft until the process exits. The replica no longer votes,
    /// acknowledges entries or sends RPCs.
    pub fn withdraw(&self) {
        self.0.handler.withdrawn.store(true, Ordering::Relaxed);
    }

    /// Watches whether this node is fenced (barred from voting and acknowledging entries), and why.
    pub fn watch_fence(&self) -> watch::Receiver<Option<FenceReason>> {
        self.0.handler.fence_state.watch()
    }

    /// At an operator's request, lets this node vote and acknowledge entries again although a peer
    /// reported that it has lost data. Returns that peer. The node first advances its term, so that
    /// it cannot vote twice in a term whose vote it lost.
    pub fn lift_fence(&self) -> BoxFuture<'_, io::Result<Option<NodeId>>> {
        Box::pin(async move {
            let raft = &self.0.raft;
            let fence_state = &self.0.handler.fence_state;
            let mut overruled = None;
            while let Some(reason) = fence_state.current() {
                fence_state.overrule(reason.by);
                // Advance past both the term of the reportedly lost vote and the current term. This
                // deposes the current leader, which may still count on entries that this node
                // acknowledged and then lost.
                skip_to_term(raft, reason.term.max(term(raft)) + 1).await?;
                fence_state.lift(&reason)?;
                overruled = Some(reason.by);
            }
            Ok(overruled)
        })
    }

    /// Stops Raft, then syncs and closes the log and the state machine. Other clones of this handle
    /// only get errors afterwards.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.0.store.leaves().close();
            if let Err(error) = self.0.raft.shutdown().await {
                tracing::warn!(%error, "Raft did not shut down cleanly");
            }
            if let Err(error) = self.0.store.flush().await {
                tracing::warn!(%error, "the state was not flushed; it will be replayed from the log");
            }
            let inner = self.0.clone();
            let closed = tokio::task::spawn_blocking(move || {
                inner.store.close();
                let closed = inner.log.clone().close();
                // A snapshot build cannot be cancelled. Wait for it before releasing the directory
                // to other processes.
                inner.runtime.join();
                closed
            });
            match closed.await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "the log was not closed cleanly"),
                Err(error) => tracing::warn!(%error, "the log was not closed"),
            }
            self.0.shut_down();
        })
    }

    /// Resolves, with a reason, when this process must stop: a sync failed, the state is damaged,
    /// or the log cannot be applied.
    pub async fn fatal(&self) -> String {
        self.0.fatal.raised().await
    }

    /// Simulates a crash: stops without flushing the state or notifying peers.
    #[cfg(test)]
    pub(crate) fn crash(self) {
        self.0.runtime.join();
        self.0.store.close();
        self.0.log.clone().close().expect("the log closes");
        self.0.shut_down();
    }

    /// Returns the current term if this node believes it is the leader. Otherwise the error holds
    /// the known leader, if any.
    fn leader_term(&self) -> Result<u64, Option<NodeId>> {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state == ServerState::Leader {
            return Ok(metrics.current_term);
        }
        let leader = metrics.current_leader.map(NodeId);
        Err(leader.filter(|leader| *leader != self.0.node))
    }

    /// Returns the leader hint from an openraft error, unless it is this node. A leader whose lease
    /// has expired reports itself.
    fn other_leader(&self, forward: &ForwardToLeader<TypeConfig>) -> Option<NodeId> {
        forward.leader_id.map(NodeId).filter(|leader| *leader != self.0.node)
    }
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("node", &self.0.node).finish_non_exhaustive()
    }
}

impl ReplicaInner {
    fn shut_down(&self) {
        self.store.leaves().close();
        self.runtime.shut_down();
        self.lock.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

impl Drop for ReplicaInner {
    fn drop(&mut self) {
        self.shut_down();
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
