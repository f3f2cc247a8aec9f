//! A replica's periodic maintenance: checks free disk space locally and on the other voters,
//! publishes metrics, triggers snapshots and purges the Raft log.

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

use crate::consensus::network::RaftTransport;
use crate::consensus::raft::Raft;
use crate::disk_budget::{DiskBudget, StorageState};
use crate::metrics::{
    RAFT_APPLIED_INDEX, RAFT_COMMIT_INDEX, RAFT_LEADER, RAFT_PURGED_INDEX, RAFT_TERM,
    SNAPSHOT_INDEX, SNAPSHOT_LOG_BYTES, STATE_BYTES, STATE_DURABLE_INDEX, STATE_SLED_BYTES,
    STORAGE_FREE_BYTES, STORAGE_STATE,
};
use crate::snapshots::{SnapshotDirectory, size_estimate};
use crate::state::{LogSize, StateStore};
use crate::types::{TypeConfig, index_of};

const POLL_TIMEOUT_MIN: Duration = Duration::from_millis(250);
/// How often each node pings every other member to keep their connection open.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// The log counts as idle when it has grown by less than `IDLE_GROWTH_BYTES` for this long.
const IDLE_PERIOD: Duration = Duration::from_secs(10);
const IDLE_GROWTH_BYTES: u64 = 64 << 10;

/// The minimum size of sled's files that can trigger a snapshot. sled uses some space even when
/// empty.
const SLED_BYTES_MIN: u64 = 16 << 20;

/// Low disk space reduces the amount of Raft log growth that triggers a snapshot, but never to less
/// than this. That keeps a nearly full node from building snapshots constantly.
const LOG_BYTES_MIN: u64 = 8 << 20;

pub(crate) struct Housekeeping {
    pub(crate) raft: Raft,
    pub(crate) store: Arc<StateStore>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) log_size: Arc<LogSize>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) network: RaftTransport,
    /// The lock that serializes membership changes.
    pub(crate) membership_lock: Arc<Mutex<()>>,
    pub(crate) snapshot_log_bytes: u64,
    pub(crate) interval: Duration,
}

impl Housekeeping {
    pub(crate) async fn run(self) {
        let mut ticks = interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut polls = JoinSet::new();
        let mut idle_since = (Instant::now(), self.log_size.applied());
        let mut last_keepalive = Instant::now();
        let mut purge = 0;
        loop {
            ticks.tick().await;
            let metrics = self.raft.metrics().borrow_watched().clone();
            if metrics.running_state.is_err() {
                return;
            }
            self.budget.measure();
            self.poll_voter_disks(&metrics, &mut polls);
            if last_keepalive.elapsed() > KEEPALIVE_INTERVAL {
                last_keepalive = Instant::now();
                self.keep_connections_open(&metrics);
            }
            self.leave_joint_configuration(&metrics);
            self.publish_metrics(&metrics);
            if self.log_size.applied() > idle_since.1 + IDLE_GROWTH_BYTES {
                idle_since = (Instant::now(), self.log_size.applied());
            }
            // Log compaction fails only if Raft has stopped, which the next iteration detects.
            let _ =
                self.compact_log(&metrics, idle_since.0.elapsed() > IDLE_PERIOD, &mut purge).await;
        }
    }

    /// On the leader, polls the voters' disk status, so that changes that a quorum cannot store are
    /// rejected.
    fn poll_voter_disks(&self, metrics: &RaftMetrics<TypeConfig>, polls: &mut JoinSet<()>) {
        if !metrics.state.is_leader() {
            return;
        }
        while polls.try_join_next().is_some() {}
        if !polls.is_empty() {
            // The previous disk status poll is still waiting for a voter. Try again on the next
            // tick.
            return;
        }
        let membership = metrics.membership_config.membership();
        for node in membership.voter_ids().filter(|node| *node != metrics.id) {
            let network = self.network.clone();
            let budget = Arc::clone(&self.budget);
            let time_limit = self.interval.max(POLL_TIMEOUT_MIN);
            polls.spawn(async move {
                if let Some(storage) = network.request_disk_status(node, time_limit).await {
                    budget.voters().report(node, storage);
                }
            });
        }
    }

    /// Keeps a connection open to every other member. Followers need these connections to elect a
    /// new leader, and could not open them during an HSM outage, because the TLS keys are in the
    /// HSM.
    fn keep_connections_open(&self, metrics: &RaftMetrics<TypeConfig>) {
        let others = metrics.membership_config.membership().nodes().map(|(node, ())| *node);
        for node in others.filter(|node| *node != metrics.id) {
            let network = self.network.clone();
            tokio::spawn(
                async move { network.request_disk_status(node, KEEPALIVE_INTERVAL).await },
            );
        }
    }

    /// Completes a membership change that a leader failure interrupted between its two log entries.
    /// Until then the cluster is in a joint configuration, which needs two majorities and allows no
    /// promotions.
    fn leave_joint_configuration(&self, metrics: &RaftMetrics<TypeConfig>) {
        let voter_set_count = metrics.membership_config.membership().get_joint_config().len();
        if voter_set_count < 2 || !metrics.state.is_leader() {
            return;
        }
        // If the lock is taken, a membership change is running and will leave the joint
        // configuration itself.
        let Ok(guard) = Arc::clone(&self.membership_lock).try_lock_owned() else { return };
        let raft = self.raft.clone();
        tokio::spawn(async move {
            let empty_change = ChangeMembers::AddVoterIds(BTreeSet::new());
            match raft.change_membership(empty_change, true).await {
                Ok(_) => info!("completed an interrupted membership change"),
                Err(error) => debug!(%error, "cannot leave the joint configuration yet"),
            }
            drop(guard);
        });
    }

    async fn compact_log(
        &self,
        metrics: &RaftMetrics<TypeConfig>,
        is_idle: bool,
        requested_purge: &mut u64,
    ) -> Result<(), openraft::errors::Fatal<TypeConfig>> {
        // Every cryptographic operation grows the Raft log. When disk space is low, keep only one
        // snapshot so that more of the log can be purged.
        let is_disk_low = !self.budget.fits_outside_reserve(2 * size_estimate(&self.store.meta()));
        let snapshots = Arc::clone(&self.snapshots);
        drop(tokio::task::spawn_blocking(move || snapshots.set_disk_low(is_disk_low)).await);
        // If the snapshot would not fit on disk, postpone it to a later tick.
        if self.is_snapshot_due(is_idle) && self.budget.fits(size_estimate(&self.store.meta())) {
            self.raft.trigger().snapshot().await?;
        }
        let upto = self.snapshots.purgeable_index().min(self.store.durable_index());
        let purged = index_of(metrics.purged.as_ref());
        if upto > *requested_purge {
            // openraft does not purge entries that it is still replicating, so a slow follower
            // could make the log grow without bound. If the previous purge is still pending, switch
            // such followers to a snapshot.
            if metrics.state.is_leader() && purged < *requested_purge {
                self.network.min_send_index.store(*requested_purge, Ordering::Relaxed);
            }
            *requested_purge = upto;
        }
        if upto > purged {
            self.raft.trigger().purge_log(upto).await?;
        }
        Ok(())
    }

    /// Whether it is time to build a snapshot, based mainly on how much the Raft log has grown
    /// since the last one. The required growth rises with the last snapshot's size, to bound write
    /// amplification, and is lower when the log is idle or disk space is low.
    fn is_snapshot_due(&self, is_idle: bool) -> bool {
        let snapshot_bytes = self.snapshots.newest().map_or(0, |file| file.bytes);
        let limit = self.snapshot_log_bytes.max(snapshot_bytes / 2);
        let limit = if is_idle { limit / 8 } else { limit };
        let limit = limit.min((self.budget.space_for_operations() / 4).max(LOG_BYTES_MIN));
        let log = self.log_size.since_snapshot();
        // A snapshot also empties the sled database, so build one if sled's files are large.
        // Require some Raft log growth too, because without new entries a snapshot would free
        // nothing.
        let tree_grew = log > limit / 16 && self.store.sled_bytes() > limit.max(SLED_BYTES_MIN);
        log > limit || tree_grew || self.store.has_many_runs() || self.snapshots.is_requested()
    }

    fn publish_metrics(&self, raft: &RaftMetrics<TypeConfig>) {
        let state_meta = self.store.meta();
        RAFT_TERM.set(raft.current_term);
        RAFT_COMMIT_INDEX.set(index_of(raft.local_committed.as_ref()));
        RAFT_APPLIED_INDEX.set(state_meta.index());
        RAFT_PURGED_INDEX.set(index_of(raft.purged.as_ref()));
        RAFT_LEADER.set(raft.current_leader == Some(raft.id) && raft.state.is_leader());
        STATE_BYTES.set(state_meta.bytes);
        STATE_SLED_BYTES.set(self.store.sled_bytes());
        STATE_DURABLE_INDEX.set(self.store.durable_index());
        SNAPSHOT_INDEX.set(self.snapshots.newest().map_or(0, |file| file.index()));
        SNAPSHOT_LOG_BYTES.set(self.log_size.since_snapshot());
        let storage = self.budget.storage();
        STORAGE_FREE_BYTES.set(storage.free_bytes);
        for state in StorageState::ALL {
            STORAGE_STATE[state].set(state == storage.state);
        }
    }
}
