//! Read-only access to this node's copy of the replicated state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::{KekEpoch, Record, Records, StateReadError, view};
use model_types::{Lineage, NodeId, NodeLabel, ServeOn, Time};
use opaque_arc::OpaqueArc;
use raft_store::{BarrierError, Replica, Subscriber, View};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::audit::recent_operations::RecentOperations;
use crate::{Environment, Error, NodeInfo};

/// How long a leader waits for a quorum to confirm its leadership before a read.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it waits in all if a quorum responds, but earlier entries are not applied yet.
const SLOW_BARRIER_TIMEOUT: Duration = Duration::from_secs(8);

/// A follower that is more than this many log entries behind forwards its requests. A healthy one
/// learns of commits a few milliseconds late, and so is a few dozen entries behind under load.
const FOLLOWER_LAG_MAX: u64 = 256;

/// Reads this node's state, identity, clock and current leader. This handle cannot commit anything.
#[derive(Clone)]
pub struct LocalState(OpaqueArc<Inner>);

struct Inner {
    replica: Replica,
    node: NodeInfo,
    lineage: Lineage,
    environment: Environment,
    recent: Arc<RecentOperations>,
    /// Caches that the migration has finished, which is permanent.
    is_migrated: AtomicBool,
}

impl LocalState {
    /// This node's time, capped at the latest timestamp that the state machine would accept.
    pub fn committable_time(&self) -> Time {
        let log_time = self.read(|view| view::now(view)).unwrap_or_default();
        self.now().min(log_time.plus(model::CLOCK_JUMP_MAX))
    }

    pub(super) fn new(
        replica: Replica,
        node: NodeInfo,
        lineage: Lineage,
        environment: Environment,
        recent: Arc<RecentOperations>,
    ) -> Self {
        Self(OpaqueArc::new(Inner {
            replica,
            node,
            lineage,
            environment,
            recent,
            is_migrated: false.into(),
        }))
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.0.replica
    }

    /// Runs `read` on one consistent view of the local state, which may lag behind the leader's.
    pub fn read<T>(&self, read: impl FnOnce(&View<'_>) -> T) -> T {
        self.0.replica.read(read)
    }

    /// Returns the state for a long scan. Each read opens a new view, because an open view keeps all values
    /// that are overwritten meanwhile.
    pub fn brief_reads(&self) -> impl Records + use<> {
        BriefReads(self.clone())
    }

    /// Confirms with a quorum that this node leads, and returns a log index that covers every change
    /// acknowledged before the call.
    pub async fn barrier(&self) -> Result<u64, Error> {
        self.barrier_until(Instant::now() + SLOW_BARRIER_TIMEOUT).await
    }

    /// Like [`Self::barrier`]. A leader that has lost its quorum fails early, so that the node that
    /// forwarded the request has time to try another. One that only waits for a disk keeps waiting.
    pub(super) async fn barrier_until(&self, deadline: Instant) -> Result<u64, Error> {
        let replica = &self.0.replica;
        loop {
            match replica.barrier(deadline.min(Instant::now() + BARRIER_TIMEOUT)).await {
                Err(BarrierError::Timeout) if replica.holds_lease() => {
                    if Instant::now() >= deadline {
                        return Err(Error::deadline_passed());
                    }
                }
                result => return Ok(result?),
            }
        }
    }

    /// Waits until this node has applied the Raft log up to `index`.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), Error> {
        Ok(self.0.replica.wait_applied(index, deadline).await?)
    }

    /// The time since this node last knew of a live leader, or `None` if it never did. It is also
    /// `None` if this node's state has diverged, because contact then does not make it current.
    pub fn time_since_leader_contact(&self) -> Option<Duration> {
        self.0.replica.time_since_leader().filter(|_| !self.0.replica.is_diverged())
    }

    /// The version of the state format that the cluster uses, as far as this node knows.
    pub fn state_format(&self) -> Result<u16, Error> {
        Ok(self
            .read(|view| view::cluster(view))?
            .map_or(model::FORMAT_OLDEST, |cluster| cluster.format))
    }

    pub fn node(&self) -> &NodeInfo {
        &self.0.node
    }

    pub fn node_id(&self) -> NodeId {
        self.0.node.id
    }

    /// Returns how messages refer to `node`. Inside [`Self::read`], use [`view::node_label`].
    pub fn node_label(&self, node: NodeId) -> NodeLabel {
        self.read(|view| view::node_label(view, node))
    }

    /// Whether this node has not yet caught up with a leader since its process started.
    pub fn is_starting(&self) -> bool {
        !self.0.replica.is_recovered()
    }

    pub fn lineage(&self) -> Lineage {
        self.0.lineage
    }

    pub fn environment(&self) -> &Environment {
        &self.0.environment
    }

    /// The current time on this node's clock.
    pub fn now(&self) -> Time {
        self.0.environment.now()
    }

    /// Whether this node's state has everything that serving needs. Until then, the node serves no
    /// request and runs no background task.
    pub fn is_migrated(&self) -> bool {
        if !self.0.is_migrated.load(Ordering::Relaxed)
            && self.read(|view| matches!(view::next_migration_step(view), Ok(None)))
        {
            self.0.is_migrated.store(true, Ordering::Relaxed);
        }
        self.0.is_migrated.load(Ordering::Relaxed)
    }

    /// Whether this node has loaded the recent cryptographic operations from the audit log. It
    /// needs them to recognize retries, and serves no cryptographic operation until they are
    /// loaded.
    pub fn knows_recent_operations(&self) -> bool {
        self.0.recent.is_complete()
    }

    /// Whether the `serve_on` setting lets followers unwrap keys and compute operations.
    pub fn serves_on_any_node(&self) -> bool {
        self.read(|view| view::serve_on(view)).is_ok_and(|it| it == ServeOn::Any)
    }

    /// Whether this follower may compute operations, and its state is recent enough to try.
    pub fn may_compute_as_follower(&self) -> bool {
        self.serves_on_any_node()
            && !self.0.replica.is_diverged()
            && self.0.replica.lag().is_some_and(|entries| entries <= FOLLOWER_LAG_MAX)
    }

    /// Watches the current Raft term and leader.
    pub fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.0.replica.watch_leader()
    }

    /// Notifies `subscriber` of every change that this node applies, whichever node proposed it.
    pub fn subscribe(&self, subscriber: Arc<dyn Subscriber>) {
        self.0.replica.subscribe(subscriber);
    }

    pub fn leader(&self) -> Option<NodeId> {
        self.watch_leader().borrow().map(|(_, leader)| leader)
    }

    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.node_id())
    }

    /// The address of a member's public API. An arbiter has none.
    pub fn api_address(&self, node: NodeId) -> Option<String> {
        let member = self.0.replica.read(|view| view::member(view, node)).ok().flatten();
        member.filter(|member| member.role.serves_clients()).map(|member| member.api_address)
    }
}

/// The KEK epoch under which new key material must be wrapped.
pub fn active_epoch(records: &dyn Records) -> Result<KekEpoch, Error> {
    let cluster = view::cluster(records)?.ok_or(Error::NotLeader { leader: None })?;
    view::epoch(records, cluster.active_epoch)?
        .ok_or_else(|| Error::Internal("the active epoch is missing".into()))
}

struct BriefReads(LocalState);

impl Records for BriefReads {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        self.0.read(|view| view.get(key))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        self.0.read(|view| view.scan(prefix, after, limit))
    }
}
