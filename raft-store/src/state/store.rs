//! The live key-value store. Its lock is held for one lookup, one page of a scan, or one write.

mod rebase;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use model::{Changes, Record, StateReadError};
use tokio::sync::oneshot;

use crate::fatal::FatalSignal;
use crate::leaves::{LeafStore, is_disk_full};
use crate::state::damage::damage_message;
use crate::state::divergence::Divergence;
use crate::state::flusher::{self, FlushRequest};
use crate::state::freeze::FrozenState;
use crate::state::generation::Generations;
use crate::state::history::StateVersion;
use crate::state::journal::{Journal, StateDelta};
use crate::state::layer::Layer;
use crate::state::open_generation::{OpenGeneration, PendingRun};
use crate::state::record_cache::RecordCache;
use crate::state::run;
use crate::state::scrub_pass::ScrubPass;
use crate::state::view::View;
use crate::storage::corruption::Corruption;
use crate::storage::files::unix_seconds;
use crate::storage::state_meta::{META_KEY, StateMeta};

/// The memtable is flushed when it reaches this size.
const MEMTABLE_BYTES_MAX: usize = 24 << 20;

/// The state is flushed once the entries since the last flush took this long to apply. Replaying
/// them after a crash takes about as long, whatever they contain.
const REPLAY_TIME_MAX: Duration = Duration::from_secs(2);

/// The state is also flushed each time this many bytes are added to the audit log.
const LEAF_BYTES_PER_FLUSH: u64 = 64 << 20;
/// Buffered audit leaves are written and synced each time this many bytes accumulate. Syncing many
/// megabytes at once would stall the Raft log's syncs, on all nodes at the same time.
const LEAF_BYTES_PER_SYNC: u64 = 1 << 20;
/// A snapshot is built once this many flushed memtables (sorted runs) have accumulated. The
/// snapshot merges them, which matters because a lookup of a missing key must check every run.
const RUNS_MAX: u64 = 16;
/// A larger state makes snapshots more expensive. It may have one run for each multiple of this
/// size, up to four times `RUNS_MAX`.
const STATE_BYTES_PER_RUN: u64 = 8 << 20;

/// Read access to a replica's records, without the rest of the replica.
#[derive(Clone, Debug)]
pub struct StateReader(pub(crate) Arc<StateStore>);

impl StateReader {
    /// Runs the closure on a consistent view of the records, like
    /// [`Replica::read`](crate::Replica::read).
    pub fn read<T>(&self, read_fn: impl FnOnce(&View<'_>) -> T) -> T {
        self.0.read(read_fn)
    }
}

#[derive(Debug)]
pub(crate) struct StateStore {
    generations: Generations,
    inner: RwLock<StoreInner>,
    /// The version at which new views begin. Lock order: after `inner`.
    newest: Mutex<Arc<StateVersion>>,
    cache: RecordCache,
    leaves: LeafStore,
    /// The last applied log index whose effects would survive a power loss.
    durable: AtomicU64,
    /// The number of the sled directory that a restart would open, as recorded in the `CURRENT`
    /// file. This lock is held while flushing or switching directories, and must be taken before
    /// `inner`.
    durable_generation: Mutex<u64>,
    fatal: FatalSignal,
    /// The progress of the background corruption scan. Lock order: after `inner`.
    scrub_pass: Mutex<Option<ScrubPass>>,
    /// `None` unless this node writes incremental backups. Lock order: after `inner`.
    journal: Mutex<Option<Journal>>,
    /// The Unix time in seconds of the last completed scrub, or 0 if there was none.
    scrubbed: AtomicU64,
    /// How long the entries since the last flush took to apply.
    replay_time: Mutex<Duration>,
    flusher: Mutex<Option<(Sender<FlushRequest>, JoinHandle<()>)>>,
}

#[derive(Debug)]
struct StoreInner {
    loaded: OpenGeneration,
    /// While the store is switching to a newly built snapshot file, collects the keys written
    /// meanwhile, whose values in that snapshot are outdated. `None` at other times.
    changed_keys: Option<BTreeSet<Vec<u8>>>,
}

impl StateStore {
    /// Creates the store and starts its flusher thread. `loaded` must already be synced to disk.
    pub(crate) fn new(
        generations: Generations,
        loaded: OpenGeneration,
        leaves: LeafStore,
        cache_bytes: usize,
        fatal: FatalSignal,
    ) -> io::Result<Arc<Self>> {
        let durable = AtomicU64::new(loaded.meta.index());
        let durable_generation = Mutex::new(loaded.number);
        let cache = RecordCache::new(cache_bytes);
        let newest = Mutex::new(StateVersion::new(&loaded.meta));
        let inner = RwLock::new(StoreInner { loaded, changed_keys: None });
        let store = Arc::new(Self {
            generations,
            inner,
            newest,
            cache,
            leaves,
            durable,
            durable_generation,
            fatal,
            scrub_pass: Mutex::default(),
            journal: Mutex::default(),
            scrubbed: AtomicU64::new(0),
            replay_time: Mutex::default(),
            flusher: Mutex::new(None),
        });
        let (requests, queue) = flusher::queue();
        let flushed = Arc::downgrade(&store);
        let flush =
            move |request: &FlushRequest| flushed.upgrade().map(|store| store.serve(request));
        let thread = flusher::start(flush, queue)?;
        *store.flusher() = Some((requests, thread));
        Ok(store)
    }

    /// Runs the closure on a consistent view of the records.
    pub(crate) fn read<T>(&self, read_fn: impl FnOnce(&View<'_>) -> T) -> T {
        let version = Arc::clone(&self.newest());
        read_fn(&View::live(self, version))
    }

    /// Like [`Self::read`], but returns `None` unless the last applied entry is from `term`.
    pub(crate) fn read_if_applied_in<T>(
        &self,
        term: u64,
        read_fn: impl FnOnce(&View<'_>) -> T,
    ) -> Option<T> {
        let version = Arc::clone(&self.newest());
        (version.term == term).then(|| read_fn(&View::live(self, version)))
    }

    /// Like [`Self::read`], and also passes the journal's changes from the index `after` to the view.
    pub(crate) fn read_with_changes<T>(
        &self,
        after: u64,
        read_fn: impl FnOnce(&View<'_>, Option<StateDelta>) -> T,
    ) -> T {
        let inner = self.inner();
        let delta =
            self.journal().as_ref().and_then(|journal| journal.delta(after, &inner.loaded.meta));
        let version = Arc::clone(&self.newest());
        drop(inner);
        read_fn(&View::live(self, version), delta)
    }

    pub(super) fn get_newest(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        self.generations.damage().guard(|| match self.cache.get_recent(key) {
            Some(value) => Ok(value),
            None => {
                let inner = self.inner();
                self.cache.get(key, || inner.loaded.get(key))
            }
        })
    }

    pub(super) fn scan_newest(
        &self,
        prefix: &[u8],
        start: &[u8],
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        self.inner().loaded.scan(prefix, start, limit)
    }

    /// The index of the last applied log entry.
    pub(crate) fn applied_index(&self) -> u64 {
        self.newest().index
    }

    pub(crate) fn meta(&self) -> StateMeta {
        self.inner().loaded.meta.clone()
    }

    pub(crate) fn generations(&self) -> &Generations {
        &self.generations
    }

    pub(crate) fn divergence(&self) -> &Divergence {
        self.generations.divergence()
    }

    pub(crate) fn fatal(&self) -> &FatalSignal {
        &self.fatal
    }

    pub(crate) fn leaves(&self) -> &LeafStore {
        &self.leaves
    }

    /// Appends audit leaves and returns the index of the first. Call this before `commit` for the
    /// same log entries.
    pub(crate) fn append(&self, head: &model::AuditHead, leaves: &[u8]) -> u64 {
        let (first, bytes) = self.leaves.append(head, leaves);
        let passes = |every: u64| bytes.start / every < bytes.end / every;
        if passes(LEAF_BYTES_PER_SYNC) {
            self.send_to_flusher(if passes(LEAF_BYTES_PER_FLUSH) {
                FlushRequest::Write
            } else {
                FlushRequest::Leaves
            });
        }
        first
    }

    /// Atomically writes the record changes and the applied position of a batch of log entries, and
    /// updates the digest of all records. Only the state machine calls this, never concurrently.
    pub(crate) fn commit(
        &self,
        changes: Changes,
        mut state_meta: StateMeta,
    ) -> Result<(), StateReadError> {
        let key = self.generations.key();
        let staged = self.inner().loaded.stage(key, &changes, &mut state_meta)?;
        self.divergence().record(&state_meta);
        let mut inner = self.inner_mut();
        if let Some(watched) = &mut inner.changed_keys {
            watched.extend(changes.keys().cloned());
        }
        if let Some(pass) = self.scrub_pass().as_mut() {
            for ((name, change), before) in changes.iter().zip(&staged.before) {
                pass.record_change(key, name, before.as_deref(), change.as_deref());
            }
        }
        if let Some(journal) = self.journal().as_mut() {
            journal.record(state_meta.index(), &changes);
        }
        let (_, bytes_before) = inner.loaded.runs_and_memtable_bytes();
        {
            let mut newest = self.newest();
            let old_values =
                || changes.keys().cloned().zip(staged.before.iter().cloned()).collect();
            StateVersion::advance(&mut newest, &state_meta, old_values);
            self.cache.update(&changes);
        }
        let applied = inner.loaded.apply_staged(changes, &staged, state_meta);
        applied.inspect_err(|_| self.cache.clear())?;
        let (_, bytes_after) = inner.loaded.runs_and_memtable_bytes();
        drop(inner);
        if bytes_before < MEMTABLE_BYTES_MAX && bytes_after >= MEMTABLE_BYTES_MAX {
            self.send_to_flusher(FlushRequest::Write);
        }
        Ok(())
    }

    /// Records how long a batch took to apply, and starts a flush if a replay would take too long.
    pub(crate) fn record_apply_time(&self, elapsed: Duration) {
        let mut total = self.replay_time();
        if *total < REPLAY_TIME_MAX && *total + elapsed >= REPLAY_TIME_MAX {
            self.send_to_flusher(FlushRequest::Write);
        }
        *total += elapsed;
    }

    /// Checks the next `records` records for corruption, and returns whether the scan is complete.
    /// An error means that the state is corrupt.
    pub(crate) fn scrub(&self, records: usize) -> Result<bool, Corruption> {
        // Take the lock that blocks flushes. This check compares the metadata in sled with an
        // in-memory copy, and the two differ briefly during a flush, which would look like
        // corruption.
        let _flush_guard = self.durable_generation();
        let inner = self.inner();
        let OpenGeneration { number, tree, meta: state_meta, stored_meta: stored, .. } =
            &inner.loaded;
        let mut pass = self.scrub_pass();
        let mut current_pass = pass.take().filter(|pass| pass.generation == *number);
        let reading = current_pass.get_or_insert_with(|| ScrubPass::begin(*number));
        let is_complete = reading.read(&View::new(&inner.loaded), self.generations.key(), records);
        if !is_complete? {
            *pass = current_pass;
            return Ok(false);
        }
        if !reading.has_same_totals(state_meta) {
            return Err(Corruption::new("its records do not match its digest any more"));
        }
        let sealed = tree.get(META_KEY).map_err(|error| Corruption::from_sled(&error))?;
        let sealed = sealed.ok_or_else(|| Corruption::new("the metadata is missing"))?;
        if StateMeta::open(self.generations.key(), &sealed)? != *stored {
            return Err(Corruption::new("the metadata on disk differs from what was written"));
        }
        self.scrubbed.store(unix_seconds(), Ordering::Relaxed);
        Ok(true)
    }

    /// Returns the Unix time in seconds at which a scrub last found all records intact.
    pub(crate) fn scrubbed_at(&self) -> Option<u64> {
        Some(self.scrubbed.load(Ordering::Relaxed)).filter(|at| *at > 0)
    }

    /// Marks the state as corrupt and raises a fatal error. The next startup rebuilds the state.
    pub(crate) fn mark_corrupt(&self, reason: &str) {
        let number = self.inner().loaded.number;
        if let Err(error) = self.generations.mark_corrupt(number, reason) {
            tracing::error!(%error, "cannot mark the state as damaged for the next startup");
        }
        self.fatal.raise(damage_message(reason));
    }

    /// Changes a record without updating the digest, as a failing disk would.
    #[cfg(test)]
    pub(crate) fn corrupt_record(&self) {
        let mut inner = self.inner_mut();
        inner.loaded.corrupt_record();
        self.cache.clear();
    }

    /// Takes a point-in-time view for building a snapshot. Flushes the memtable first, so that
    /// little has to be copied.
    pub(crate) fn freeze(&self) -> io::Result<FrozenState> {
        let mut durable_generation = self.durable_generation();
        self.make_durable(&mut durable_generation)?;
        let frozen = self.inner().loaded.freeze();
        // Sync the audit files before building a snapshot. A restart from the snapshot skips the
        // log entries that it includes, so it could not regenerate their audit leaves.
        self.leaves.sync()?;
        Ok(frozen)
    }

    /// Whether the store still uses the same sled directory as when the point-in-time view `frozen`
    /// was taken. Installing a snapshot replaces the directory.
    pub(crate) fn is_current(&self, frozen: &FrozenState) -> bool {
        self.inner().loaded.number == frozen.generation
    }

    /// Replaces the whole state with `loaded`, which must already be synced to disk.
    pub(crate) fn replace(&self, loaded: OpenGeneration) -> io::Result<()> {
        let number = loaded.number;
        let index = loaded.meta.index();
        let mut durable_generation = self.durable_generation();
        self.leaves.resume(&View::new(&loaded))?;
        let mut inner = self.inner_mut();
        self.generations.activate(&loaded.current())?;
        let before = std::mem::replace(&mut *durable_generation, number);
        inner.changed_keys = None;
        if let Some(journal) = self.journal().as_mut() {
            *journal = Journal::new(index);
        }
        let old = std::mem::replace(&mut inner.loaded, loaded);
        let old_number = old.number;
        let old_version = {
            let mut newest = self.newest();
            newest.end_with(old);
            self.cache.clear();
            std::mem::replace(&mut *newest, StateVersion::new(&inner.loaded.meta))
        };
        drop(inner);
        self.durable.fetch_max(index, Ordering::AcqRel);
        // Delete the replaced sled directories: the one that was open, and the one that the
        // `CURRENT` file named. They differ if a snapshot build switched directories and no flush
        // has updated that file yet.
        drop(old_version);
        self.generations.remove(before);
        self.generations.remove(old_number);
        Ok(())
    }

    /// Returns the path of the snapshot file from which the store reads all records that have not
    /// changed since that snapshot.
    pub(crate) fn base(&self) -> Option<PathBuf> {
        self.inner().loaded.base().map(|file| file.path.clone())
    }

    /// The size of sled's files.
    pub(crate) fn sled_bytes(&self) -> u64 {
        let tree = self.inner().loaded.tree.clone();
        tree.size_on_disk().unwrap_or(0)
    }

    /// Whether so many sorted runs have accumulated that a snapshot should compact them.
    pub(crate) fn has_many_runs(&self) -> bool {
        let loaded = &self.inner().loaded;
        let (runs, _) = loaded.runs_and_memtable_bytes();
        runs as u64 >= (loaded.meta.bytes / STATE_BYTES_PER_RUN).clamp(RUNS_MAX, 4 * RUNS_MAX)
    }

    pub(crate) fn durable_index(&self) -> u64 {
        self.durable.load(Ordering::Acquire)
    }

    /// Makes all changes applied so far durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let stopped = || io::Error::other("the state is closed");
        let (done, flushed) = oneshot::channel();
        self.send_to_flusher(FlushRequest::Flush(done)).then_some(()).ok_or_else(stopped)?;
        flushed.await.map_err(|_| stopped())?
    }

    fn send_to_flusher(&self, request: FlushRequest) -> bool {
        let requests = self.flusher().as_ref().map(|(requests, _)| requests.clone());
        requests.is_some_and(|requests| requests.send(request).is_ok())
    }

    fn serve(&self, request: &FlushRequest) -> io::Result<()> {
        let FlushRequest::Leaves = request else { return self.flush_now() };
        self.leaves.write().and_then(|()| self.leaves.sync_files()).inspect_err(|error| {
            if !is_disk_full(error) {
                self.fatal.raise(format!("cannot write the audit files: {error}"));
            }
        })
    }

    pub(crate) fn flush_now(&self) -> io::Result<()> {
        self.make_durable(&mut self.durable_generation())
    }

    fn make_durable(&self, durable_generation: &mut u64) -> io::Result<()> {
        self.write_run(durable_generation).inspect_err(|error| {
            // The cause may be a damaged page that startup did not read.
            self.generations.damage().request_full_check();
            // A failed fsync is fatal. The kernel may have dropped the dirty pages, so a retry
            // would falsely report success.
            self.fatal.raise(format!("cannot sync the state to disk: {error}"));
        })
    }

    fn write_run(&self, durable_generation: &mut u64) -> io::Result<()> {
        *self.replay_time() = Duration::ZERO;
        let (current, pending) = {
            let StoreInner { loaded, .. } = &mut *self.inner_mut();
            let current = loaded.current();
            if loaded.stored_meta == loaded.meta && *durable_generation == current.number {
                return Ok(());
            }
            (current, loaded.begin_flush())
        };
        // Sync the audit leaves first. Once the applied index is durable, log replay no longer
        // regenerates them.
        self.leaves.sync()?;
        let PendingRun { tree, number, memtable, meta, mut index } = pending;
        let contents = run::write(&tree, number, &memtable).map_err(io::Error::other)?;
        let layer = Layer::run(tree.clone(), number, Arc::new(contents))?;
        if !memtable.is_empty() {
            index.push(&layer);
        }
        // Save the index before the metadata, so that a crash at any point leaves a matching index.
        self.generations.save_index(&current, &meta, &index);
        run::commit(&tree, number, meta.seal(self.generations.key())).map_err(io::Error::other)?;
        let synced = self.generations.sync(current.number, &tree);
        self.inner_mut().loaded.finish_flush(layer, meta.clone()).map_err(io::Error::other)?;
        synced?;
        if *durable_generation != current.number {
            self.generations.activate(&current)?;
            self.generations.remove(std::mem::replace(durable_generation, current.number));
        }
        self.generations.remove_other_indexes(&current, &meta);
        self.durable.fetch_max(meta.index(), Ordering::AcqRel);
        Ok(())
    }

    /// Stops the flusher thread. Unflushed changes are replayed from the log at the next startup.
    pub(crate) fn close(&self) {
        self.leaves.close();
        let flusher = self.flusher().take();
        if let Some((requests, thread)) = flusher {
            drop(requests);
            // The flusher thread has already reported any error as fatal.
            let _ = thread.join();
        }
    }

    pub(crate) fn journal(&self) -> MutexGuard<'_, Option<Journal>> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn flusher(&self) -> MutexGuard<'_, Option<(Sender<FlushRequest>, JoinHandle<()>)>> {
        self.flusher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn durable_generation(&self) -> MutexGuard<'_, u64> {
        self.durable_generation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replay_time(&self) -> MutexGuard<'_, Duration> {
        self.replay_time.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn scrub_pass(&self) -> MutexGuard<'_, Option<ScrubPass>> {
        self.scrub_pass.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn newest(&self) -> MutexGuard<'_, Arc<StateVersion>> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn inner(&self) -> RwLockReadGuard<'_, StoreInner> {
        self.inner.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn inner_mut(&self) -> RwLockWriteGuard<'_, StoreInner> {
        self.inner.write().unwrap_or_else(PoisonError::into_inner)
    }
}
