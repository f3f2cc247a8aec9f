//! The storage of one replica, without Raft: log, state machine and snapshots.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use model_types::NodeId;
use openraft::EntryPayload;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};

use super::super::simulated_disk::{REPLICA, SimulatedDisk};
use crate::config::Config;
use crate::consensus::log_store::LogStore;
use crate::disk_budget::DiskBudget;
use crate::fatal::FatalSignal;
use crate::recovery::{self, OpenStorage, RecoveryReport};
use crate::snapshots::SnapshotDirectory;
use crate::state::{StateMachine, StateStore};
use crate::tests::commands::{
    CLUSTER, LINEAGE, begin_audit, create_key, initialise, switch_format,
};
use crate::types::{Entry, Proposal, log_id};

/// The number of log entries in the crash-free reference run, and so the most that any test run may
/// write.
pub(super) const ENTRIES_MAX: u64 = 400;
/// The number of log entries between the snapshots saved by an initial crash-free run. The crash
/// tests install those snapshots as if a leader had sent them.
pub(super) const LEADER_SNAPSHOT_EVERY: u64 = 20;
/// The log index of the entry that produces audit leaf 0. Each later entry produces one more leaf.
pub(super) const FIRST_AUDITED_INDEX: u64 = 3;
/// Test payloads are generated from a number. This offset is added for entries that will never
/// commit, so that they differ from the committed entries at the same index.
pub(super) const UNCOMMITTED: u64 = 1_000_000;

pub(super) fn config(disk: &SimulatedDisk, root: &Path, idle_mark: Duration) -> Config {
    let mut config = Config::new(root.join(REPLICA), NodeId(1), CLUSTER, LINEAGE);
    config.segment_bytes = 8 << 10;
    config.sled_cache_bytes = 8 << 20;
    config.startup_check_bytes = 0;
    config.log_idle_mark = idle_mark;
    config.audit_disk = (super::super::size("SWEEP_DISKS", 1) > 1).then(|| root.to_owned());
    config.files = Arc::new(disk.clone());
    config
}

/// Builds a log entry. `number` selects the payload, so that entries written at the same index can
/// differ.
pub(super) fn entry(index: u64, term: u64, number: u64) -> Entry {
    let payload = match number {
        0 => EntryPayload::Membership(openraft::Membership::new_with_defaults(
            vec![[1, 2, 3].into()],
            [],
        )),
        1 => EntryPayload::Normal(Proposal(initialise().to_bytes().into())),
        2 => EntryPayload::Normal(Proposal(switch_format(model::AUDIT_FORMAT).to_bytes().into())),
        FIRST_AUDITED_INDEX => EntryPayload::Normal(Proposal(begin_audit(4).to_bytes().into())),
        number => EntryPayload::Normal(Proposal(create_key(number).to_bytes().into())),
    };
    Entry { log_id: log_id(term, index), payload }
}

/// Returns the term of the committed entry at `index`. Each gets its own even term, leaving odd
/// terms for uncommitted entries.
pub(super) fn term(index: u64) -> u64 {
    2 * index + 2
}

pub(super) struct NodeStorage {
    pub(super) log: LogStore,
    pub(super) machine: StateMachine,
    pub(super) store: Arc<StateStore>,
    pub(super) snapshots: Arc<SnapshotDirectory>,
    pub(super) wal: wal::Log,
    pub(super) report: RecoveryReport,
    _lock: std::fs::File,
}

impl NodeStorage {
    pub(super) fn new(opened: OpenStorage, config: &Config) -> Self {
        let OpenStorage { lock, log, store, snapshots, report } = opened;
        let machine = StateMachine::new(
            Arc::clone(&store),
            Arc::clone(&snapshots),
            Some(log.clone()),
            Arc::default(),
            Arc::new(
                DiskBudget::new(&config.dir, Arc::clone(&config.space), 0)
                    .expect("free space is measured"),
            ),
            config.format_max,
        );
        let log_store = LogStore::new(log.clone(), Some(Arc::clone(&store)));
        Self { log: log_store, machine, store, snapshots, wal: log, report, _lock: lock }
    }

    pub(super) async fn append(&mut self, entries: Vec<(u64, u64, u64)>) -> Result<(), String> {
        let entries = entries.into_iter().map(|(index, term, number)| entry(index, term, number));
        self.log.blocking_append(entries.collect::<Vec<_>>()).await.map_err(error_text)
    }

    /// Purges the log, and waits until that is durable. Raft does not wait, but the log writes in order,
    /// so a crash before its next durable write is a crash during the purge.
    pub(super) async fn purge(&mut self, index: u64) -> Result<(), String> {
        self.log.purge(log_id(term(index), index)).await.map_err(error_text)?;
        let (done, written) = crate::storage::completion::completion();
        self.wal.purge(wal::PurgePoint { index, term: term(index), note: Vec::new() }, done);
        written.await.map_err(error_text)?.map_err(error_text)
    }

    pub(super) async fn apply(
        &mut self,
        indexes: std::ops::RangeInclusive<u64>,
    ) -> Result<(), String> {
        let entries = indexes.map(|index| Ok((entry(index, term(index), index), None)));
        self.machine.apply(futures_util::stream::iter(entries)).await.map_err(error_text)
    }

    /// Flushes and closes the storage cleanly, like `Replica::stop`.
    pub(super) async fn close(self) -> Result<(), String> {
        self.store.flush().await.map_err(error_text)?;
        self.store.close();
        self.wal.close().map_err(error_text)
    }

    /// Releases the files without flushing, after the simulated disk has crashed.
    pub(super) fn abandon(self) {
        self.store.close();
        let _ = self.wal.close();
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(super) fn error_text(error: impl ToString) -> String {
    error.to_string()
}

pub(super) fn open(config: &Config) -> Result<NodeStorage, String> {
    let opened =
        recovery::open(config, &FatalSignal::new(), &recovery::no_peers).map_err(error_text)?;
    // Startup has checked only the indexes, so also compare all records with the digest.
    opened.store.scrub(usize::MAX).map_err(error_text)?;
    Ok(NodeStorage::new(opened, config))
}
