//! Periodic work: measures the disk, asks the voters about theirs, publishes metrics, and decides
//! when to build a snapshot and how far to purge the log.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{debug, info};

use crate::consensus::network::Network;
use crate::consensus::raft::Raft;
use crate::disk_budget::{DiskBudget, StorageState};
use crate::metrics::{
    RAFT_APPLIED_INDEX, RAFT_COMMIT_INDEX, RAFT_LEADER, RAFT_PURGED_INDEX, RAFT_TERM,
    SNAPSHOT_INDEX, SNAPSHOT_LOG_BYTES, STATE_BYTES, STATE_DURABLE_INDEX, STATE_SLED_BYTES,
    STORAGE_FREE_BYTES, STORAGE_STATE,
};
use crate::snapshots::{SnapshotDirectory, size_estimate};
use crate::state::{LogWeight, Store};
use crate::types::{TypeConfig, index_of};

const ASK_MAX: Duration = Duration::from_millis(250);
/// How often each node pings every other member to keep their connection open.
const CALL: Duration = Duration::from_secs(2);

/// The log counts as idle when it has grown by less than `REST_BYTES` for this long.
const REST: Duration = Duration::from_secs(10);
const REST_BYTES: u64 = 64 << 10;

/// The minimum size of sled's files that can trigger a snapshot. sled uses some space even when
/// empty.
const TREE_FLOOR: u64 = 16 << 20;

/// Low disk space never reduces the log size that triggers a snapshot below this value.
const LOG_FLOOR: u64 = 8 << 20;

pub(crate) struct Housekeeping {
    pub(crate) raft: Raft,
    pub(crate) store: Arc<Store>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) weight: Arc<LogWeight>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) network: Network,
    /// The lock that serializes membership changes.
    pub(crate) changing: Arc<Mutex<()>>,
    pub(crate) snapshot_log_bytes: u64,
    pub(crate) interval: Duration,
}

impl Housekeeping {
    pub(crate) async fn run(self) {
        let mut ticks = interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut asking = JoinSet::new();
        let mut rest = (Instant::now(), self.weight.applied());
        let mut called = Instant::now();
        let mut purge = 0;
        loop {
            ticks.tick().await;
            let metrics = self.raft.metrics().borrow_watched().clone();
            if metrics.running_state.is_err() {
                return;
            }
            self.budget.measure();
            self.ask_voters(&metrics, &mut asking);
            if called.elapsed() > CALL {
                called = Instant::now();
                self.hold_connections(&metrics);
            }
            self.complete_a_change(&metrics);
            self.publish(&metrics);
            if self.weight.applied() > rest.1 + REST_BYTES {
                rest = (Instant::now(), self.weight.applied());
            }
            // This fails only if Raft has stopped, which the next iteration detects.
            let _ = self.look_after_the_log(&metrics, rest.0.elapsed() > REST, &mut purge).await;
        }
    }

    /// On the leader, polls the voters' disk status, so that changes that a quorum cannot store are
    /// rejected.
    fn ask_voters(&self, metrics: &RaftMetrics<TypeConfig>, asking: &mut JoinSet<()>) {
        if !metrics.state.is_leader() {
            return;
        }
        while asking.try_join_next().is_some() {}
        if !asking.is_empty() {
            // The previous poll is still waiting for a voter. Try again on the next tick.
            return;
        }
        let membership = metrics.membership_config.membership();
        for node in membership.voter_ids().filter(|node| *node != metrics.id) {
            let (network, budget, within) =
                (self.network.clone(), Arc::clone(&self.budget), self.interval.max(ASK_MAX));
            asking.spawn(async move {
                if let Some(storage) = network.ask_storage(node, within).await {
                    budget.voters().report(node, storage);
                }
            });
        }
    }

    /// Keeps a connection open to every other member. Followers need these connections to elect a
    /// new leader, and could not open them during an HSM outage, because the TLS keys are in the
    /// HSM.
    fn hold_connections(&self, metrics: &RaftMetrics<TypeConfig>) {
        let others = metrics.membership_config.membership().nodes().map(|(node, ())| *node);
        for node in others.filter(|node| *node != metrics.id) {
            let network = self.network.clone();
            tokio::spawn(async move { network.ask_storage(node, CALL).await });
        }
    }

    /// Completes a membership change that a leader failure interrupted between its two log entries.
    /// Until then the cluster is in a joint configuration, which needs two majorities and allows no
    /// promotions.
    fn complete_a_change(&self, metrics: &RaftMetrics<TypeConfig>) {
        let halves = metrics.membership_config.membership().get_joint_config().len();
        if halves < 2 || !metrics.state.is_leader() {
            return;
        }
        // If the lock is taken, a membership change is running and will leave the joint
        // configuration itself.
        let Ok(turn) = Arc::clone(&self.changing).try_lock_owned() else { return };
        let raft = self.raft.clone();
        tokio::spawn(async move {
            let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
            match raft.change_membership(nobody, true).await {
                Ok(_) => info!("completed an interrupted membership change"),
                Err(error) => debug!(%error, "cannot leave the joint configuration yet"),
            }
            drop(turn);
        });
    }

    async fn look_after_the_log(
        &self,
        metrics: &RaftMetrics<TypeConfig>,
        at_rest: bool,
        asked: &mut u64,
    ) -> Result<(), openraft::errors::Fatal<TypeConfig>> {
        // With auditing on, every cryptographic operation grows the Raft log. When disk space is
        // low, keep only one snapshot so that more of the log can be purged.
        let is_audited =
            self.store.read(|view| matches!(model::view::audit_head(view), Ok(Some(_))));
        let is_short =
            is_audited && !self.budget.fits_easily(2 * size_estimate(&self.store.note()));
        let snapshots = Arc::clone(&self.snapshots);
        drop(tokio::task::spawn_blocking(move || snapshots.keep_one(is_short)).await);
        // If the snapshot would not fit on disk, postpone it to a later tick.
        if self.is_snapshot_due(at_rest) && self.budget.fits(size_estimate(&self.store.note())) {
            self.raft.trigger().snapshot().await?;
        }
        let upto = self.snapshots.purgeable_index().min(self.store.durable_index());
        let purged = index_of(metrics.purged.as_ref());
        if upto > *asked {
            // openraft does not purge entries that it is still replicating, so a slow follower
            // could make the log grow without bound. If the previous purge is still pending, switch
            // such followers to a snapshot.
            if metrics.state.is_leader() && purged < *asked {
                self.network.cut_below.store(*asked, Ordering::Relaxed);
            }
            *asked = upto;
        }
        if upto > purged {
            self.raft.trigger().purge_log(upto).await?;
        }
        Ok(())
    }

    /// Whether to build a snapshot, which allows purging the log and emptying sled. The threshold
    /// grows with the last snapshot's size to bound write amplification. It is lower when the log
    /// is idle or disk space is low.
    fn is_snapshot_due(&self, at_rest: bool) -> bool {
        let snapshot_bytes = self.snapshots.newest().map_or(0, |file| file.bytes);
        let limit = self.snapshot_log_bytes.max(snapshot_bytes / 2);
        let limit = if at_rest { limit / 8 } else { limit };
        let limit = limit.min((self.budget.room_for_uses() / 4).max(LOG_FLOOR));
        let log = self.weight.since_snapshot();
        // A large sled triggers a snapshot only if the log has also grown. Otherwise the snapshot
        // would not shrink it.
        let tree_grew = log > limit / 16 && self.store.tree_bytes() > limit.max(TREE_FLOOR);
        log > limit || tree_grew || self.store.has_many_runs()
    }

    fn publish(&self, raft: &RaftMetrics<TypeConfig>) {
        let note = self.store.note();
        RAFT_TERM.set(raft.current_term);
        RAFT_COMMIT_INDEX.set(index_of(raft.local_committed.as_ref()));
        RAFT_APPLIED_INDEX.set(note.index());
        RAFT_PURGED_INDEX.set(index_of(raft.purged.as_ref()));
        RAFT_LEADER.set(raft.current_leader == Some(raft.id) && raft.state.is_leader());
        STATE_BYTES.set(note.bytes);
        STATE_SLED_BYTES.set(self.store.tree_bytes());
        STATE_DURABLE_INDEX.set(self.store.durable_index());
        SNAPSHOT_INDEX.set(self.snapshots.newest().map_or(0, |file| file.index()));
        SNAPSHOT_LOG_BYTES.set(self.weight.since_snapshot());
        let storage = self.budget.storage();
        STORAGE_FREE_BYTES.set(storage.free_bytes);
        for state in StorageState::ALL {
            STORAGE_STATE[state].set(state == storage.state);
        }
    }
}
