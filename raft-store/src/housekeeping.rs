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

use crate::disk_budget::{DiskBudget, StorageState};
use crate::metrics::{
    RAFT_APPLIED_INDEX, RAFT_COMMIT_INDEX, RAFT_LEADER, RAFT_PURGED_INDEX, RAFT_TERM,
    SNAPSHOT_INDEX, SNAPSHOT_LOG_BYTES, STATE_BYTES, STATE_DURABLE_INDEX, STATE_SLED_BYTES,
    STORAGE_FREE_BYTES, STORAGE_STATE,
};
use crate::network::Network;
use crate::raft::Raft;
use crate::snapshots::{SnapshotDirectory, size_estimate};
use crate::state::{LogWeight, Store};
use crate::types::{TypeConfig, index_of};

const ASK_MAX: Duration = Duration::from_millis(250);
/// Between two calls to each other member, whoever leads.
const CALL: Duration = Duration::from_secs(2);

/// The log is at rest when it has grown by less than `REST_BYTES` for this long.
const REST: Duration = Duration::from_secs(10);
const REST_BYTES: u64 = 64 << 10;

/// sled takes some space even when empty; less than this is not worth a snapshot.
const TREE_FLOOR: u64 = 16 << 20;

/// However short the disk is, less log than this is not worth a snapshot.
const LOG_FLOOR: u64 = 8 << 20;

pub(crate) struct Housekeeping {
    pub(crate) raft: Raft,
    pub(crate) store: Arc<Store>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) weight: Arc<LogWeight>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) network: Network,
    /// Held by whoever changes the members.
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
            // Fails only when Raft has stopped, which the next turn notices.
            let _ = self.look_after_the_log(&metrics, rest.0.elapsed() > REST, &mut purge).await;
        }
    }

    /// A leader must know what its voters can store before it accepts a change.
    fn ask_voters(&self, metrics: &RaftMetrics<TypeConfig>, asking: &mut JoinSet<()>) {
        if !metrics.state.is_leader() {
            return;
        }
        while asking.try_join_next().is_some() {}
        if !asking.is_empty() {
            // A voter is slow to answer. Ask again at the next turn.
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

    /// Followers need one another when their leader is gone, and can make no connection then if their slots are
    /// away too: each proves who it is with its slot. So it is made while all is well.
    fn hold_connections(&self, metrics: &RaftMetrics<TypeConfig>) {
        let others = metrics.membership_config.membership().nodes().map(|(node, ())| *node);
        for node in others.filter(|node| *node != metrics.id) {
            let network = self.network.clone();
            tokio::spawn(async move { network.ask_storage(node, CALL).await });
        }
    }

    /// A change of the members is two entries, and a leader that is lost between them leaves a joint
    /// configuration: it needs the majorities of both halves, and nobody is promoted in it.
    fn complete_a_change(&self, metrics: &RaftMetrics<TypeConfig>) {
        let halves = metrics.membership_config.membership().get_joint_config().len();
        if halves < 2 || !metrics.state.is_leader() {
            return;
        }
        // Whoever changes the members ends it.
        let Ok(turn) = Arc::clone(&self.changing).try_lock_owned() else { return };
        let raft = self.raft.clone();
        tokio::spawn(async move {
            let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
            match raft.change_membership(nobody, true).await {
                Ok(_) => info!("a change of the members that was cut off is complete"),
                Err(error) => debug!(%error, "the configuration stays joint for now"),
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
        // Uses fill the log once they are recorded, and only a purge keeps them going.
        let is_audited =
            self.store.read(|view| matches!(model::view::audit_head(view), Ok(Some(_))));
        let is_short =
            is_audited && !self.budget.fits_easily(2 * size_estimate(&self.store.note()));
        let snapshots = Arc::clone(&self.snapshots);
        drop(tokio::task::spawn_blocking(move || snapshots.keep_one(is_short)).await);
        // A snapshot that would not fit is not begun; it stays due.
        if self.is_snapshot_due(at_rest) && self.budget.fits(size_estimate(&self.store.note())) {
            self.raft.trigger().snapshot().await?;
        }
        let upto = self.snapshots.purgeable_index().min(self.store.durable_index());
        let purged = index_of(metrics.purged.as_ref());
        if upto > *asked {
            // openraft purges nothing that it is sending. Whoever is still sent entries from before the
            // last snapshot takes them more slowly than they come, and the log would grow without end.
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

    /// A snapshot allows purging the log and emptying sled. The limit grows with the last snapshot,
    /// so that writing snapshots costs little more than writing the log; it is lower when the log
    /// is at rest, and when the disk is short.
    fn is_snapshot_due(&self, at_rest: bool) -> bool {
        let snapshot_bytes = self.snapshots.newest().map_or(0, |file| file.bytes);
        let limit = self.snapshot_log_bytes.max(snapshot_bytes / 2);
        let limit = if at_rest { limit / 8 } else { limit };
        let limit = limit.min((self.budget.room_for_uses() / 4).max(LOG_FLOOR));
        let log = self.weight.since_snapshot();
        // While the log has hardly grown, a new snapshot would not make sled smaller.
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
