//! Implements openraft's state machine: evaluates entries with `model::apply`, writes their changes
//! as one batch, and then responds to the proposers.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{Stream, StreamExt};
use model::{Change, Changes, Command, StateReadError};
use openraft::entry::RaftPayload;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};

use crate::disk_budget::DiskBudget;
use crate::metrics::SNAPSHOT_INSTALLS;
use crate::snapshots::{RaftSnapshot, SnapshotDirectory, SnapshotFile, size_estimate};
use crate::state::divergence::is_digest_index;
use crate::state::log_size::LogSize;
use crate::state::overlay::Overlay;
use crate::state::snapshot_builder::SnapshotBuilder;
use crate::state::store::StateStore;
use crate::state::view::View;
use crate::storage::completion::completion;
use crate::storage::files::run_blocking;
use crate::storage::state_meta::StateMeta;
use crate::subscribers::Subscribers;
use crate::types::{ApplyResult, Entry, LogId, Membership, SnapshotMeta, TypeConfig, term_of};

/// A batch ends at each index whose digest is kept, and at this size. Applying it blocks readers and
/// keeps Raft's thread from other work.
const BATCH_BYTES: usize = 256 << 10;

#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    store: Arc<StateStore>,
    snapshots: Arc<SnapshotDirectory>,
    /// The Raft log, used to wait until entries are durable before applying them. `None` in tests
    /// of the state machine alone.
    log: Option<wal::Log>,
    log_size: Arc<LogSize>,
    budget: Arc<DiskBudget>,
    format_max: u16,
    subscribers: Subscribers,
}

/// The effects of a batch of log entries, computed but not yet written to the store.
pub(crate) struct BatchEffects {
    pub(crate) changes: Changes,
    pub(crate) meta: StateMeta,
    /// The new head of the audit log and the encoded new leaves, or `None` if the batch produced no
    /// leaves.
    pub(crate) leaves: Option<(model::AuditHead, Vec<u8>)>,
    /// The change that each entry made, or `None` for an entry that changed nothing.
    applied: Vec<Option<Change>>,
    replies: Vec<ApplyResult>,
    bytes: u64,
}

impl StateMachine {
    pub(crate) fn new(
        store: Arc<StateStore>,
        snapshots: Arc<SnapshotDirectory>,
        log: Option<wal::Log>,
        log_size: Arc<LogSize>,
        budget: Arc<DiskBudget>,
        format_max: u16,
    ) -> Self {
        let subscribers = Subscribers::default();
        Self { store, snapshots, log, log_size, budget, format_max, subscribers }
    }

    pub(crate) fn subscribers(&self) -> Subscribers {
        self.subscribers.clone()
    }

    fn builder(&self) -> SnapshotBuilder {
        SnapshotBuilder::new(
            Arc::clone(&self.store),
            Arc::clone(&self.snapshots),
            Arc::clone(&self.log_size),
        )
    }

    async fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        let Some((last, _)) = batch.last() else { return Ok(()) };
        self.await_log(last.log_id.index()).await?;
        let started = Instant::now();
        let (entries, responders): (Vec<Entry>, Vec<_>) = batch.into_iter().unzip();
        let effects =
            evaluate_batch(&self.store, entries, self.format_max).map_err(io::Error::other)?;
        if let Some((head, leaves)) = &effects.leaves {
            self.subscribers.appended(self.store.append(head, leaves), leaves);
        }
        let written = effects.changes.iter();
        let touched: Vec<_> = written
            .filter_map(|(record, value)| {
                model::KeyNotification::from_record(record, value.as_deref())
            })
            .collect();
        self.store.commit(effects.changes, effects.meta).map_err(io::Error::other)?;
        self.subscribers.touched(&touched);
        self.log_size.add(effects.bytes);
        for (change, reply) in effects.applied.iter().zip(&effects.replies) {
            if let (Some(change), ApplyResult(Some(Ok(response)), _)) = (change, reply) {
                self.subscribers.applied(change, &response.receipt);
            }
        }
        self.store.record_apply_time(started.elapsed());
        for (responder, reply) in responders.into_iter().zip(effects.replies) {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    /// Waits until the log is durable up to `index`. A follower can learn of a commit before it has
    /// synced the entry, and the state must never get ahead of the log.
    async fn await_log(&self, index: u64) -> io::Result<()> {
        match &self.log {
            Some(log) if log.durable_index() < index => {
                let (done, durable) = completion();
                log.on_durable(index, done);
                durable.await.map_err(io::Error::other)?
            }
            _ => Ok(()),
        }
    }
}

pub(crate) fn evaluate_batch(
    store: &StateStore,
    entries: Vec<Entry>,
    format_max: u16,
) -> Result<BatchEffects, StateReadError> {
    let mut state_meta = store.meta();
    let mut replies = Vec::with_capacity(entries.len());
    let mut applied = Vec::with_capacity(entries.len());
    let mut bytes = 0;
    let mut leaves = Vec::new();
    store.read(|view| {
        let mut records = Overlay::new(view);
        for entry in entries {
            state_meta.applied = Some(entry.log_id);
            if let Some(membership) = entry.payload.get_membership() {
                state_meta.membership = Membership::new(Some(entry.log_id), membership);
            }
            let EntryPayload::Normal(proposal) = entry.payload else {
                applied.push(None);
                replies.push(ApplyResult(None, None));
                continue;
            };
            let index = entry.log_id.index();
            bytes += proposal.0.len() as u64;
            let command = Command::from_bytes(&proposal.0).map_err(|error| {
                StateReadError(format!("the command of entry {index}: {error}"))
            })?;
            let (effects, outcome) =
                model::apply(&records, (term_of(Some(&entry.log_id)), index), &command)?;
            if let (Some(to), Ok(_)) = (command.change.switches_to(), &outcome) {
                // This entry upgrades the cluster's state format version. Stop if this release does
                // not support the new version, because skipping the entry would make this replica
                // diverge.
                model::check_format_supported(to, format_max)
                    .map_err(|newer| StateReadError(newer.to_string()))?;
            }
            let changed = effects.is_applied && !effects.changes.is_empty();
            if leaves.is_empty() {
                leaves = effects.leaves;
            } else {
                leaves.extend(effects.leaves);
            }
            records.extend(effects.changes);
            applied.push(changed.then_some(command.change));
            replies.push(ApplyResult(Some(outcome), effects.recorded));
        }
        let head = if leaves.is_empty() { None } else { model::view::audit_head(&records)? };
        let leaves = head.map(|head| (head, leaves));
        Ok(BatchEffects {
            changes: records.into_changes(),
            meta: state_meta,
            leaves,
            applied,
            replies,
            bytes,
        })
    })
}

/// A guard that raises a fatal error if applying entries panics, so that the node stops serving.
struct PanicGuard<'a>(&'a StateStore, bool);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if !self.1 && std::thread::panicking() {
            self.0.fatal().raise("applying the log panicked");
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let state_meta = self.store.meta();
        Ok((state_meta.applied, state_meta.membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let store = Arc::clone(&self.store);
        let mut guard = PanicGuard(&store, false);
        let mut batch = Vec::new();
        let mut bytes = 0;
        let applied = async {
            while let Some(entry) = entries.next().await {
                let entry = entry?;
                if let EntryPayload::Normal(proposal) = &entry.0.payload {
                    bytes += proposal.0.len();
                }
                let needs_digest = is_digest_index(entry.0.log_id.index());
                batch.push(entry);
                if needs_digest || bytes >= BATCH_BYTES {
                    self.apply_batch(std::mem::take(&mut batch)).await?;
                    bytes = 0;
                    // Let heartbeats through while a long backlog is applied.
                    tokio::task::yield_now().await;
                }
            }
            self.apply_batch(batch).await
        };
        let applied: io::Result<()> = applied.await;
        guard.1 = true;
        applied.inspect_err(|error| {
            store.fatal().raise(format!("cannot apply the log: {error}"));
        })
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let newest = self.snapshots.newest().map(|file| file.index());
        if !force && newest == Some(self.store.applied_index()) {
            return None;
        }
        if !force && !self.budget.fits(size_estimate(&self.store.meta())) {
            tracing::warn!("skipping a snapshot: not enough disk space");
            return None;
        }
        Some(self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let store = Arc::clone(&self.store);
        let snapshots = Arc::clone(&self.snapshots);
        let meta = meta.clone();
        let format_max = self.format_max;
        let installed =
            run_blocking(move || install(&store, &snapshots, &meta, &file, format_max)).await;
        self.log_size.snapshot_taken(self.log_size.applied());
        self.subscribers.replaced();
        installed.inspect_err(|error| {
            self.store.fatal().raise(format!("cannot install a snapshot: {error}"));
        })
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        Ok(self
            .snapshots
            .newest()
            .map(|file| RaftSnapshot { meta: file.meta.clone(), snapshot: file }))
    }
}

fn install(
    store: &StateStore,
    snapshots: &SnapshotDirectory,
    meta: &SnapshotMeta,
    file: &SnapshotFile,
    format_max: u16,
) -> io::Result<()> {
    // Sync the audit leaves first. Once the snapshot is added, a restart may load it and skip the
    // log entries that would regenerate them.
    store.leaves().sync()?;
    let stored = snapshots.add(file)?;
    if stored.meta != *meta {
        return Err(io::Error::other("the snapshot does not match the sender's metadata"));
    }
    let loaded = store.generations().create_from_snapshot(&stored)?;
    View::new(&loaded).check_format(format_max).map_err(io::Error::other)?;
    store.replace(loaded)?;
    snapshots.set_base(store.base());
    SNAPSHOT_INSTALLS.inc();
    tracing::info!(index = stored.index(), "a snapshot was installed");
    Ok(())
}
