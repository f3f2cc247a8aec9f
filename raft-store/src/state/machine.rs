//! Implements openraft's state machine: evaluates entries with `model::apply`, writes their changes
//! as one batch, and then responds to the proposers.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use model::{Broken, Change, Changes, Command};
use openraft::entry::RaftPayload;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};

use crate::disk_budget::DiskBudget;
use crate::metrics::SNAPSHOT_INSTALLS;
use crate::snapshots::{Built, SnapshotDirectory, SnapshotFile, size_estimate};
use crate::state::log_size::LogWeight;
use crate::state::overlay::Overlay;
use crate::state::snapshot_builder::Builder;
use crate::state::store::Store;
use crate::state::view::View;
use crate::storage::completion::completion;
use crate::storage::files::in_background;
use crate::storage::state_meta::Note;
use crate::subscribers::Subscribers;
use crate::types::{Entry, LogId, Membership, Reply, SnapshotMeta, TypeConfig, term_of};

/// The maximum number of entries applied in one batch. Readers are blocked while a batch is
/// written.
const BATCH_ENTRIES: usize = 256;

#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    store: Arc<Store>,
    snapshots: Arc<SnapshotDirectory>,
    /// The Raft log, used to wait until entries are durable before applying them. `None` in tests
    /// of the state machine alone.
    log: Option<wal::Log>,
    weight: Arc<LogWeight>,
    budget: Arc<DiskBudget>,
    format_max: u16,
    subscribers: Subscribers,
}

/// The effects of a batch of log entries, computed but not yet written to the store.
pub(crate) struct Decided {
    pub(crate) changes: Changes,
    pub(crate) note: Note,
    /// The new head of the audit log and the encoded new leaves, or `None` if the batch produced no
    /// leaves.
    pub(crate) leaves: Option<(model::AuditHead, Vec<u8>)>,
    /// The change that each entry made, or `None` for an entry that changed nothing.
    applied: Vec<Option<Change>>,
    replies: Vec<Reply>,
    bytes: u64,
}

impl StateMachine {
    pub(crate) fn new(
        store: Arc<Store>,
        snapshots: Arc<SnapshotDirectory>,
        log: Option<wal::Log>,
        weight: Arc<LogWeight>,
        budget: Arc<DiskBudget>,
        format_max: u16,
    ) -> Self {
        let subscribers = Subscribers::default();
        Self { store, snapshots, log, weight, budget, format_max, subscribers }
    }

    pub(crate) fn subscribers(&self) -> Subscribers {
        self.subscribers.clone()
    }

    fn builder(&self) -> Builder {
        Builder::new(Arc::clone(&self.store), Arc::clone(&self.snapshots), Arc::clone(&self.weight))
    }

    async fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        let Some((last, _)) = batch.last() else { return Ok(()) };
        self.await_log(last.log_id.index()).await?;
        let (entries, responders): (Vec<Entry>, Vec<_>) = batch.into_iter().unzip();
        let decided = decide(&self.store, entries, self.format_max).map_err(io::Error::other)?;
        if let Some((head, leaves)) = &decided.leaves {
            self.subscribers.appended(self.store.append(head, leaves), leaves);
        }
        let written = decided.changes.iter();
        let touched: Vec<_> = written
            .filter_map(|(record, value)| model::Touched::of(record, value.as_ref()?))
            .collect();
        self.store.commit(decided.changes, decided.note).map_err(io::Error::other)?;
        self.subscribers.touched(&touched);
        self.weight.add(decided.bytes);
        for (change, reply) in decided.applied.iter().zip(&decided.replies) {
            if let (Some(change), Reply(Some(Ok(answer)), _)) = (change, reply) {
                self.subscribers.applied(change, &answer.receipt);
            }
        }
        for (responder, reply) in responders.into_iter().zip(decided.replies) {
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

pub(crate) fn decide(
    store: &Store,
    entries: Vec<Entry>,
    format_max: u16,
) -> Result<Decided, Broken> {
    let mut note = store.note();
    let mut replies = Vec::with_capacity(entries.len());
    let mut applied = Vec::with_capacity(entries.len());
    let (mut bytes, mut leaves) = (0, Vec::new());
    store.read(|view| {
        let mut records = Overlay::new(view);
        for entry in entries {
            note.applied = Some(entry.log_id);
            if let Some(membership) = entry.payload.get_membership() {
                note.membership = Membership::new(Some(entry.log_id), membership);
            }
            let EntryPayload::Normal(proposal) = entry.payload else {
                applied.push(None);
                replies.push(Reply(None, None));
                continue;
            };
            let index = entry.log_id.index();
            bytes += proposal.0.len() as u64;
            let command = Command::from_bytes(&proposal.0)
                .map_err(|error| Broken(format!("the command of entry {index}: {error}")))?;
            let (effects, outcome) =
                model::apply(&records, (term_of(Some(&entry.log_id)), index), &command)?;
            if let (Some(to), Ok(_)) = (command.change.switches_to(), &outcome) {
                // Stop if the new state format is unsupported. Skipping the entry would make this
                // replica diverge.
                model::readable(to, format_max).map_err(|newer| Broken(newer.to_string()))?;
            }
            let changed = effects.is_made && !effects.changes.is_empty();
            if leaves.is_empty() {
                leaves = effects.leaves;
            } else {
                leaves.extend(effects.leaves);
            }
            records.extend(effects.changes);
            applied.push(changed.then_some(command.change));
            replies.push(Reply(Some(outcome), effects.recorded));
        }
        let head = if leaves.is_empty() { None } else { model::view::audit_head(&records)? };
        let leaves = head.map(|head| (head, leaves));
        Ok(Decided { changes: records.into_changes(), note, leaves, applied, replies, bytes })
    })
}

/// A guard that raises a fatal error if applying entries panics, so that the node stops serving.
struct Tripwire<'a>(&'a Store, bool);

impl Drop for Tripwire<'_> {
    fn drop(&mut self) {
        if !self.1 && std::thread::panicking() {
            self.0.fatal().raise("applying the log panicked");
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let note = self.store.note();
        Ok((note.applied, note.membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let store = Arc::clone(&self.store);
        let mut tripwire = Tripwire(&store, false);
        let mut batch = Vec::new();
        let applied = async {
            while let Some(entry) = entries.next().await {
                batch.push(entry?);
                if batch.len() == BATCH_ENTRIES {
                    self.apply_batch(std::mem::take(&mut batch)).await?;
                }
            }
            self.apply_batch(batch).await
        };
        let applied: io::Result<()> = applied.await;
        tripwire.1 = true;
        applied.inspect_err(|error| {
            store.fatal().raise(format!("cannot apply the log: {error}"));
        })
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let newest = self.snapshots.newest().map(|file| file.index());
        if !force && newest == Some(self.store.note().index()) {
            return None;
        }
        if !force && !self.budget.fits(size_estimate(&self.store.note())) {
            tracing::warn!("skipping a snapshot: not enough disk space");
            return None;
        }
        Some(self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let (store, snapshots) = (Arc::clone(&self.store), Arc::clone(&self.snapshots));
        let (meta, most) = (meta.clone(), self.format_max);
        let installed =
            in_background(move || install(&store, &snapshots, &meta, &file, most)).await;
        self.weight.snapshot_taken(self.weight.applied());
        self.subscribers.replaced();
        installed.inspect_err(|error| {
            self.store.fatal().raise(format!("cannot install a snapshot: {error}"));
        })
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Built>> {
        Ok(self.snapshots.newest().map(|file| Built { meta: file.meta.clone(), snapshot: file }))
    }
}

fn install(
    store: &Store,
    snapshots: &SnapshotDirectory,
    meta: &SnapshotMeta,
    file: &SnapshotFile,
    format_max: u16,
) -> io::Result<()> {
    // Sync the audit leaves first. Once the snapshot is added, a restart may load it and skip the
    // log entries that would regenerate them.
    store.leaves().sync()?;
    let kept = snapshots.add(file)?;
    if kept.meta != *meta {
        return Err(io::Error::other("the snapshot does not match the sender's metadata"));
    }
    let loaded = store.generations().over(&kept)?;
    View::of(&loaded).check_format(format_max).map_err(io::Error::other)?;
    store.replace(loaded)?;
    snapshots.set_base(store.base());
    SNAPSHOT_INSTALLS.inc();
    tracing::info!(index = kept.index(), "a snapshot was installed");
    Ok(())
}
