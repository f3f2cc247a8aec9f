//! The live key-value store, with the lock that gives each read a consistent view.

mod rebase;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread::JoinHandle;

use model::{Broken, Changes};
use tokio::sync::oneshot;

use crate::fatal::Fatal;
use crate::leaves::{LeafStore, is_full};
use crate::state::flusher::{self, Request};
use crate::state::freeze::Frozen;
use crate::state::generation::Generations;
use crate::state::layer::Layer;
use crate::state::open_generation::Loaded;
use crate::state::read_check::ReadCheck;
use crate::state::run;
use crate::state::scrub_pass::Pass;
use crate::state::view::View;
use crate::storage::corruption::Damage;
use crate::storage::files::unix_seconds;
use crate::storage::state_meta::{NOTE_KEY, Note};
use crate::types::term_of;

/// The memtable is flushed when it reaches this size, which bounds the log replay after a crash.
const RECENT_BYTES: usize = 24 << 20;

/// The state is also flushed after this many bytes of audit leaves, because cryptographic
/// operations grow the log but hardly fill the memtable.
const LEAVES_SYNCED_BYTES: u64 = 64 << 20;
/// Buffered audit leaves are written to their files each time this many bytes accumulate.
const LEAVES_WRITTEN_BYTES: u64 = 1 << 20;
/// This many sorted runs trigger a snapshot, because a lookup of a missing key must check every
/// run.
const RUNS_MAX: usize = 16;

/// Read access to a replica's records, without the rest of the replica.
#[derive(Clone, Debug)]
pub struct State(pub(crate) Arc<Store>);

impl State {
    /// Runs the closure on a consistent view of the records, like
    /// [`Replica::read`](crate::Replica::read).
    pub fn read<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        self.0.read(look)
    }
}

#[derive(Debug)]
pub(crate) struct Store {
    generations: Generations,
    inner: RwLock<Inner>,
    leaves: LeafStore,
    /// The last applied log index whose effects would survive a power loss.
    durable: AtomicU64,
    /// The sled directory number stored in the `CURRENT` file. Flushes and directory switches take
    /// this lock, always before `inner`.
    named: Mutex<u64>,
    fatal: Fatal,
    /// The progress of the background corruption scan. Lock order: after `inner`.
    pass: Mutex<Option<Pass>>,
    /// The Unix time in seconds of the last completed scrub, or 0 if there was none.
    scrubbed: AtomicU64,
    flusher: Mutex<Option<(Sender<Request>, JoinHandle<()>)>>,
}

#[derive(Debug)]
struct Inner {
    loaded: Loaded,
    /// The keys written while the state is being moved to a new base snapshot. `None` at other
    /// times.
    watched: Option<BTreeSet<Vec<u8>>>,
}

impl Store {
    /// Creates the store and starts its flusher thread. `loaded` must already be synced to disk.
    pub(crate) fn new(
        generations: Generations,
        loaded: Loaded,
        leaves: LeafStore,
        fatal: Fatal,
    ) -> io::Result<Arc<Self>> {
        let durable = AtomicU64::new(loaded.note.index());
        let named = Mutex::new(loaded.number);
        let inner = RwLock::new(Inner { loaded, watched: None });
        let store = Arc::new(Self {
            generations,
            inner,
            leaves,
            durable,
            named,
            fatal,
            pass: Mutex::default(),
            scrubbed: AtomicU64::new(0),
            flusher: Mutex::new(None),
        });
        let (requests, queue) = flusher::queue();
        let flushed = Arc::downgrade(&store);
        let flush = move |request: &Request| flushed.upgrade().map(|store| store.serve(request));
        let thread = flusher::start(flush, queue)?;
        *store.flusher() = Some((requests, thread));
        Ok(store)
    }

    /// Runs the closure on a consistent view of the records. Nested calls can deadlock.
    pub(crate) fn read<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        let _looking = ReadCheck::begin(self);
        let inner = self.inner();
        look(&View::of(&inner.loaded))
    }

    /// Like [`Self::read`], but returns `None` unless the last applied entry is from `term`.
    pub(crate) fn read_if_applied_in<T>(
        &self,
        term: u64,
        look: impl FnOnce(&View<'_>) -> T,
    ) -> Option<T> {
        let _looking = ReadCheck::begin(self);
        let inner = self.inner();
        let applied = inner.loaded.note.applied.as_ref();
        (term_of(applied) == term).then(|| look(&View::of(&inner.loaded)))
    }

    pub(crate) fn note(&self) -> Note {
        self.inner().loaded.note.clone()
    }

    pub(crate) fn generations(&self) -> &Generations {
        &self.generations
    }

    pub(crate) fn fatal(&self) -> &Fatal {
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
        if passes(LEAVES_WRITTEN_BYTES) {
            self.ask_flusher(if passes(LEAVES_SYNCED_BYTES) {
                Request::Write
            } else {
                Request::Leaves
            });
        }
        first
    }

    /// Atomically applies the changes and the new metadata, updating the digest. Only the state
    /// machine calls this, never concurrently.
    pub(crate) fn commit(&self, changes: Changes, mut note: Note) -> Result<(), Broken> {
        let key = self.generations.key();
        let staged = self.inner().loaded.stage(key, &changes, &mut note)?;
        let mut inner = self.inner_mut();
        if let Some(watched) = &mut inner.watched {
            watched.extend(changes.keys().cloned());
        }
        if let Some(pass) = self.pass().as_mut() {
            for ((name, change), before) in changes.iter().zip(&staged.before) {
                pass.changed(key, name, before.as_deref(), change.as_deref());
            }
        }
        let (_, light) = inner.loaded.weight();
        inner.loaded.make(changes, &staged, note)?;
        let (_, heavy) = inner.loaded.weight();
        drop(inner);
        if light < RECENT_BYTES && heavy >= RECENT_BYTES {
            self.ask_flusher(Request::Write);
        }
        Ok(())
    }

    /// Checks the next `records` records for corruption, and returns whether the scan is complete.
    /// An error means that the state is corrupt.
    pub(crate) fn scrub(&self, records: usize) -> Result<bool, Damage> {
        // Block flushes: during one, the metadata in sled is newer than the in-memory copy it is
        // compared with.
        let _named = self.named();
        let inner = self.inner();
        let Loaded { number, tree, note, stored, .. } = &inner.loaded;
        let mut pass = self.pass();
        let mut now = pass.take().filter(|pass| pass.generation == *number);
        let reading = now.get_or_insert_with(|| Pass::begin(*number));
        let rest = reading.read(&View::of(&inner.loaded), self.generations.key(), records);
        if !rest? {
            *pass = now;
            return Ok(false);
        }
        if !reading.sums_to(note) {
            return Err(Damage::new("its records do not match its digest any more"));
        }
        let sealed = tree.get(NOTE_KEY).map_err(|error| Damage::of_sled(&error))?;
        let sealed = sealed.ok_or_else(|| Damage::new("the metadata is missing"))?;
        if Note::open(self.generations.key(), &sealed)? != *stored {
            return Err(Damage::new("the metadata on disk differs from what was written"));
        }
        self.scrubbed.store(unix_seconds(), Ordering::Relaxed);
        Ok(true)
    }

    /// Returns the Unix time in seconds at which a scrub last found all records intact.
    pub(crate) fn scrubbed_at(&self) -> Option<u64> {
        Some(self.scrubbed.load(Ordering::Relaxed)).filter(|at| *at > 0)
    }

    /// Marks the state as corrupt and raises a fatal error. The next startup rebuilds the state.
    pub(crate) fn condemn(&self, why: &str) {
        let number = self.inner().loaded.number;
        if let Err(error) = self.generations.condemn(number, why) {
            tracing::error!(%error, "cannot mark the state as damaged for the next startup");
        }
        self.fatal.raise(format!(
            "the state is damaged: {why}. Restart this node to rebuild it. If the restart fails, \
             check this machine's disk and memory"
        ));
    }

    /// Changes a record without updating the digest, as a failing disk would.
    #[cfg(test)]
    pub(crate) fn spoil(&self) {
        self.inner_mut().loaded.spoil();
    }

    /// Takes a point-in-time view for building a snapshot. Flushes the memtable first, so that
    /// little has to be copied.
    pub(crate) fn freeze(&self) -> io::Result<Frozen> {
        let mut named = self.named();
        self.make_durable(&mut named)?;
        let frozen = self.inner().loaded.freeze();
        // Sync the audit leaves, because a restart from this snapshot would not regenerate them.
        self.leaves.sync()?;
        Ok(frozen)
    }

    /// Whether the sled directory that `frozen` was taken from is still the active one.
    pub(crate) fn is_current(&self, frozen: &Frozen) -> bool {
        self.inner().loaded.number == frozen.generation
    }

    /// Replaces the whole state with `loaded`, which must already be synced to disk.
    pub(crate) fn replace(&self, loaded: Loaded) -> io::Result<()> {
        let (number, index) = (loaded.number, loaded.note.index());
        let mut named = self.named();
        self.leaves.resume(&View::of(&loaded))?;
        let mut inner = self.inner_mut();
        self.generations.switch(&loaded.current())?;
        let before = std::mem::replace(&mut *named, number);
        inner.watched = None;
        let old = std::mem::replace(&mut inner.loaded, loaded);
        drop(inner);
        self.durable.fetch_max(index, Ordering::AcqRel);
        // The open sled directory differs from the one in `CURRENT` if the state moved to a new
        // snapshot since the last flush. Delete both.
        let unnamed = old.number;
        drop(old);
        self.generations.remove(before);
        self.generations.remove(unnamed);
        Ok(())
    }

    /// Returns the path of the base snapshot that the state reads from.
    pub(crate) fn base(&self) -> Option<PathBuf> {
        self.inner().loaded.base().map(|file| file.path.clone())
    }

    /// The size of sled's files.
    pub(crate) fn tree_bytes(&self) -> u64 {
        let tree = self.inner().loaded.tree.clone();
        tree.size_on_disk().unwrap_or(0)
    }

    /// Whether so many sorted runs have accumulated that a snapshot should compact them.
    pub(crate) fn has_many_runs(&self) -> bool {
        let (runs, _) = self.inner().loaded.weight();
        runs >= RUNS_MAX
    }

    pub(crate) fn durable_index(&self) -> u64 {
        self.durable.load(Ordering::Acquire)
    }

    /// Makes all changes applied so far durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let stopped = || io::Error::other("the state is closed");
        let (done, flushed) = oneshot::channel();
        self.ask_flusher(Request::Flush(done)).then_some(()).ok_or_else(stopped)?;
        flushed.await.map_err(|_| stopped())?
    }

    fn ask_flusher(&self, request: Request) -> bool {
        let requests = self.flusher().as_ref().map(|(requests, _)| requests.clone());
        requests.is_some_and(|requests| requests.send(request).is_ok())
    }

    fn serve(&self, request: &Request) -> io::Result<()> {
        let Request::Leaves = request else { return self.flush_now() };
        self.leaves.write().inspect_err(|error| {
            if !is_full(error) {
                self.fatal.raise(format!("cannot write the audit files: {error}"));
            }
        })
    }

    pub(crate) fn flush_now(&self) -> io::Result<()> {
        self.make_durable(&mut self.named())
    }

    fn make_durable(&self, named: &mut u64) -> io::Result<()> {
        self.write_run(named).inspect_err(|error| {
            // A failed fsync is fatal. The kernel may have dropped the dirty pages, so a retry
            // would falsely report success.
            self.fatal.raise(format!("cannot sync the state to disk: {error}"));
        })
    }

    fn write_run(&self, named: &mut u64) -> io::Result<()> {
        let (current, taken) = {
            let Inner { loaded, .. } = &mut *self.inner_mut();
            let current = loaded.current();
            if loaded.stored == loaded.note && *named == current.number {
                return Ok(());
            }
            (current, loaded.take())
        };
        // Sync the audit leaves first. Once the applied index is durable, log replay no longer
        // regenerates them.
        self.leaves.sync()?;
        let sealed = taken.note.seal(self.generations.key());
        let written = run::write(&taken.tree, taken.number, &taken.recent, sealed);
        let synced = self.generations.sync(current.number, &taken.tree);
        let index = taken.note.index();
        let contents = written.map_err(io::Error::other)?;
        let layer = Layer::run(taken.tree, taken.number, Arc::new(contents))?;
        self.inner_mut().loaded.settle(layer, taken.note).map_err(io::Error::other)?;
        synced?;
        if *named != current.number {
            self.generations.switch(&current)?;
            self.generations.remove(std::mem::replace(named, current.number));
        }
        self.durable.fetch_max(index, Ordering::AcqRel);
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

    fn flusher(&self) -> MutexGuard<'_, Option<(Sender<Request>, JoinHandle<()>)>> {
        self.flusher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn named(&self) -> MutexGuard<'_, u64> {
        self.named.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pass(&self) -> MutexGuard<'_, Option<Pass>> {
        self.pass.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn inner(&self) -> RwLockReadGuard<'_, Inner> {
        self.inner.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn inner_mut(&self) -> RwLockWriteGuard<'_, Inner> {
        self.inner.write().unwrap_or_else(PoisonError::into_inner)
    }
}
