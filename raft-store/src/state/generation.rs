//! Manages the numbered sled directories, called generations, that store the state.
//!
//! A generation usually has a base snapshot, and sled holds only the changes since. A new
//! generation never modifies the files of the one it replaces. The `CURRENT` file names the active
//! generation and its snapshot, and is replaced atomically. A corrupt generation is quarantined,
//! not deleted.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use thiserror::Error;
use wal::Files;

use crate::config::Config;
use crate::snapshots::{SnapshotDirectory, SnapshotFile};
use crate::state::current::CurrentPointer;
use crate::state::damage::DamageMonitor;
use crate::state::divergence::Divergence;
use crate::state::layer::Layer;
use crate::state::layers_index::LayersIndex;
use crate::state::open_generation::OpenGeneration;
use crate::state::run;
use crate::storage::corruption::Corruption;
use crate::storage::digest::DigestKey;
use crate::storage::files::{
    corruption_error, make_dir, read, remove_if_exists, unix_seconds, write_durably,
};
use crate::storage::index_file;
use crate::storage::state_meta::{META_KEY, StateMeta};

/// How long to wait for sled's file lock, which is released shortly after a database is dropped.
const LOCK_WAIT: Duration = Duration::from_secs(3);

/// After this many consecutive crashes while opening a sled directory, it is treated as corrupt. A
/// few crashes can have other causes, such as a memory limit or a liveness probe.
const OPEN_CRASHES_MAX: u32 = 20;

/// The marker file written to a sled directory that was found corrupt while in use. It contains the
/// reason.
const CORRUPT_MARKER: &str = "CONDEMNED";

#[derive(Debug)]
pub(crate) struct Generations {
    disk: Arc<dyn Files>,
    dir: PathBuf,
    quarantine: PathBuf,
    cache_bytes: u64,
    key: DigestKey,
    /// The sequence number for the next sled directory, which will be named `gen-<n>`.
    next: AtomicU64,
    startup_check_bytes: u64,
    damage: Arc<DamageMonitor>,
    divergence: Arc<Divergence>,
}

/// An error from opening the state's sled directory.
#[derive(Debug, Error)]
pub(crate) enum GenerationError {
    /// The stored state is corrupt. No files were modified, except by sled's own recovery.
    #[error("{0}")]
    Corrupt(Corruption),
    /// The marker file that counts open attempts could not be updated. The state itself may be
    /// intact.
    #[error("cannot write the file state/OPENING: {0}")]
    Marker(io::Error),
}

impl Generations {
    pub(crate) fn new(config: &Config) -> io::Result<Self> {
        let disk = Arc::clone(&config.files);
        let dir = config.dir.join("state");
        make_dir(&*disk, &dir)?;
        let highest =
            disk.list(&dir)?.iter().filter_map(|name| directory_number(name)).max().unwrap_or(0);
        let next = AtomicU64::new(highest + 1);
        Ok(Self {
            disk,
            dir,
            quarantine: config.dir.join("quarantine"),
            cache_bytes: config.sled_cache_bytes,
            key: DigestKey::new(&config.lineage.0),
            next,
            startup_check_bytes: config.startup_check_bytes,
            damage: Arc::new(DamageMonitor::new(config)),
            divergence: Arc::new(Divergence::open(config)?),
        })
    }

    pub(crate) fn divergence(&self) -> &Divergence {
        &self.divergence
    }

    pub(crate) fn damage(&self) -> &DamageMonitor {
        &self.damage
    }

    pub(crate) fn key(&self) -> &DigestKey {
        &self.key
    }

    pub(crate) fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("gen-{number:06}"))
    }

    /// Returns a number that is higher than that of every sled directory so far.
    pub(crate) fn next_number(&self) -> u64 {
        self.next.load(Ordering::Relaxed)
    }

    /// Returns a sled directory whose number is below `limit`. If there is none, a power loss cannot
    /// bring one back.
    pub(crate) fn find_older_than(&self, limit: u64) -> io::Result<Option<PathBuf>> {
        let names = self.disk.list(&self.dir)?;
        self.disk.sync_dir(&self.dir)?;
        let mut numbers = names.iter().filter_map(|name| directory_number(name));
        Ok(numbers.find(|number| *number < limit).map(|number| self.path(number)))
    }

    /// Whether the sled directory with this number exists and is not empty.
    pub(crate) fn exists(&self, number: u64) -> bool {
        self.disk.list(&self.path(number)).is_ok_and(|names| !names.is_empty())
    }

    /// Reads the `CURRENT` file, which names the active sled directory. Returns `None` if there is
    /// no such file.
    pub(crate) fn current(&self) -> io::Result<Option<CurrentPointer>> {
        let text = match read(&*self.disk, &self.dir.join("CURRENT")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text?,
        };
        let current = CurrentPointer::parse(&text);
        let current =
            current.ok_or_else(|| corruption_error("the file state/CURRENT is malformed"))?;
        // Number new sled directories above the one that the `CURRENT` file names. That directory
        // may have been quarantined, and a new one with its number would be mistaken for it.
        self.next.fetch_max(current.number + 1, Ordering::Relaxed);
        Ok(Some(current))
    }

    /// Activates a sled directory by atomically rewriting the `CURRENT` file.
    pub(crate) fn activate(&self, current: &CurrentPointer) -> io::Result<()> {
        let text = current.to_string();
        write_durably(&*self.disk, &self.dir.join("CURRENT"), text.as_bytes())
    }

    /// Marks a sled directory as corrupt, so that the next startup rebuilds it even if it passes
    /// verification.
    pub(crate) fn mark_corrupt(&self, number: u64, reason: &str) -> io::Result<()> {
        write_durably(&*self.disk, &self.path(number).join(CORRUPT_MARKER), reason.as_bytes())
    }

    /// Opens a sled directory together with the snapshot that its changes apply to. Verifies its
    /// index or, if it has no matching one, all its records.
    pub(crate) fn open(
        &self,
        current: &CurrentPointer,
        snapshots: &SnapshotDirectory,
    ) -> Result<OpenGeneration, GenerationError> {
        if let Ok(reason) = read(&*self.disk, &self.path(current.number).join(CORRUPT_MARKER)) {
            let reason = format!("while it was in use: {}", String::from_utf8_lossy(&reason));
            return Err(GenerationError::Corrupt(Corruption::new(reason)));
        }
        let marker = self.dir.join("OPENING");
        let crashes = read(&*self.disk, &marker).map_or(0, |text| parse_number(&text).unwrap_or(0));
        if crashes >= OPEN_CRASHES_MAX {
            return Err(GenerationError::Corrupt(Corruption::new(format!(
                "the process died {crashes} times in a row while opening it, although no \
                 corruption was found. Check whether a memory limit or a liveness probe is \
                 killing the process"
            ))));
        }
        let text = format!("{}\n", crashes + 1);
        write_durably(&*self.disk, &marker, text.as_bytes()).map_err(GenerationError::Marker)?;
        let checked = panics::contain(|| self.load(current, snapshots));
        let loaded =
            checked.unwrap_or_else(|panicked| Err(Corruption::new(format!("sled: {panicked}"))));
        self.disk.remove(&marker).map_err(GenerationError::Marker)?;
        loaded.map_err(GenerationError::Corrupt)
    }

    fn load(
        &self,
        current: &CurrentPointer,
        snapshots: &SnapshotDirectory,
    ) -> Result<OpenGeneration, Corruption> {
        let sled = |error: sled::Error| Corruption::from_sled(&error);
        let base = current.base.as_ref().map(|name| self.base(name, snapshots)).transpose()?;
        let tree = self.open_tree(current.number)?;
        let sealed = tree.get(META_KEY).map_err(sled)?;
        let sealed = sealed.ok_or_else(|| Corruption::new("the metadata is missing"))?;
        let meta = StateMeta::open(&self.key, &sealed)?;
        let last_run = run::last(&tree)?;
        run::remove_after(&tree, last_run).map_err(sled)?;

        let binding = self.index_binding(current, &meta);
        let index =
            index_file::load(&*self.disk, &self.index_path(current, &meta), &self.key, &binding);
        let mut loaded =
            OpenGeneration::new(current.number, tree, base, meta, Arc::clone(&self.damage));
        if let Some(index) = index
            && loaded.load_indexed(index, last_run, self.startup_check_bytes)?
        {
            return Ok(loaded);
        }
        if last_run > 0 {
            tracing::info!(runs = last_run, "verifying a state that has no matching index");
        }
        loaded.load_and_verify(last_run, &self.key)?;
        if let Some(index) = loaded.layers_index() {
            self.save_index(current, &loaded.meta, &index);
        }
        Ok(loaded)
    }

    /// Saves the index of a generation as of `meta`. Earlier indexes stay, because a crash may
    /// leave sled with earlier metadata.
    pub(super) fn save_index(
        &self,
        current: &CurrentPointer,
        meta: &StateMeta,
        index: &LayersIndex,
    ) {
        let binding = self.index_binding(current, meta);
        index_file::save(&*self.disk, &self.index_path(current, meta), &self.key, &binding, index);
    }

    /// Deletes all indexes but one. Errors are ignored, because a leftover index is never used.
    pub(super) fn remove_other_indexes(&self, current: &CurrentPointer, meta: &StateMeta) {
        let keep = self.index_path(current, meta);
        for name in self.disk.list(&self.dir).unwrap_or_default() {
            let path = self.dir.join(name);
            if index_file::is_index(&path) && path != keep {
                let _ = self.disk.remove(&path);
            }
        }
    }

    fn index_path(&self, current: &CurrentPointer, meta: &StateMeta) -> PathBuf {
        self.dir.join(format!("{:06}-{}.{}", current.number, meta.index(), index_file::EXTENSION))
    }

    /// Identifies the generation, its base snapshot, the applied log ID and the digest of all records.
    fn index_binding(&self, current: &CurrentPointer, meta: &StateMeta) -> Vec<u8> {
        [current.to_string().into_bytes(), meta.seal(&self.key)].concat()
    }

    fn base(&self, name: &str, snapshots: &SnapshotDirectory) -> Result<Layer, Corruption> {
        let missing = || Corruption::new("its base snapshot is damaged or missing");
        let snapshot = snapshots.find(name).ok_or_else(missing)?;
        self.disk
            .open(&snapshot.path)
            .and_then(|file| Layer::snapshot(file, snapshot))
            .map_err(|error| Corruption::new(format!("cannot open its base snapshot: {error}")))
    }

    fn open_tree(&self, number: u64) -> Result<sled::Db, Corruption> {
        let path = self.path(number);
        remove_torn_snapshots(&*self.disk, &path)?;
        let config = sled::Config::new()
            .path(&path)
            .cache_capacity(self.cache_bytes)
            .mode(sled::Mode::HighThroughput)
            // Disable sled's periodic flush, which does not report errors. This crate flushes from
            // its own thread instead.
            .flush_every_ms(None);
        let deadline = Instant::now() + LOCK_WAIT;
        loop {
            match config.open() {
                Err(error) if is_locked(&error) && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                Err(sled::Error::Io(error)) if wal::is_resource_exhausted(&error) => {
                    std::thread::sleep(Duration::from_millis(20));
                }
                Err(error) => return Err(Corruption::from_sled(&error)),
                Ok(tree) => return Ok(tree),
            }
        }
    }

    /// Creates a sled directory for an empty state machine. A restart uses it only after `activate`
    /// has been called.
    pub(crate) fn create_empty(&self) -> io::Result<OpenGeneration> {
        self.create(None, StateMeta::default())
    }

    /// Creates and syncs a sled directory that will hold the changes made after `snapshot`. A
    /// restart uses it only after `activate` has been called.
    pub(crate) fn create_from_snapshot(
        &self,
        snapshot: &SnapshotFile,
    ) -> io::Result<OpenGeneration> {
        let base = Layer::snapshot(self.disk.open(&snapshot.path)?, snapshot.clone())?;
        let state_meta = StateMeta {
            applied: snapshot.meta.last_log_id,
            membership: snapshot.meta.last_membership.clone(),
            ..snapshot.contents.totals()
        };
        self.create(Some(base), state_meta)
    }

    fn create(&self, base: Option<Layer>, state_meta: StateMeta) -> io::Result<OpenGeneration> {
        // Allocate the number atomically, because a snapshot installation and a snapshot build can
        // get here concurrently.
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let tree = self.open_tree(number).map_err(|damage| io::Error::other(damage.to_string()))?;
        tree.insert(META_KEY, state_meta.seal(&self.key)).map_err(io::Error::other)?;
        self.sync(number, &tree)?;
        Ok(OpenGeneration::new(number, tree, base, state_meta, Arc::clone(&self.damage)))
    }

    /// sled's `flush` writes without a sync on Linux, so the file is synced here.
    pub(crate) fn sync(&self, number: u64, tree: &sled::Db) -> io::Result<()> {
        tree.flush().map_err(io::Error::other)?;
        let path = self.path(number);
        self.disk.open(&path.join("db"))?.sync_data()?;
        self.disk.sync_dir(&path)?;
        self.disk.sync_dir(&self.dir)
    }

    /// Moves a corrupt sled directory to the quarantine directory for an operator to inspect.
    pub(crate) fn quarantine(&self, number: u64) -> io::Result<()> {
        make_dir(&*self.disk, &self.quarantine)?;
        let name = format!("state-{}-gen-{number:06}", unix_seconds());
        let target = self.quarantine.join(name);
        match self.disk.rename(&self.path(number), &target) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            moved => moved?,
        }
        remove_if_exists(&*self.disk, &self.dir.join("OPENING"))?;
        self.disk.sync_dir(&self.dir)?;
        self.disk.sync_dir(&self.quarantine)
    }

    /// Counts the sled directories that were quarantined within the last `span`.
    pub(crate) fn quarantined_within(&self, span: Duration) -> usize {
        let now = unix_seconds();
        let at = |name: String| -> Option<u64> {
            name.strip_prefix("state-")?.split('-').next()?.parse().ok()
        };
        let names = self.disk.list(&self.quarantine).unwrap_or_default();
        names
            .into_iter()
            .filter_map(at)
            .filter(|at| now.saturating_sub(*at) < span.as_secs())
            .count()
    }

    pub(crate) fn quarantine_dir(&self) -> &Path {
        &self.quarantine
    }

    /// Deletes a sled directory. Errors are ignored, because a leftover directory is harmless.
    pub(crate) fn remove(&self, number: u64) {
        let _ = self.disk.remove_dir_all(&self.path(number));
    }

    /// Deletes all sled directories except `current`, such as those left by an interrupted rebuild.
    pub(crate) fn remove_others(&self, current: u64) {
        let keep = self.path(current);
        for name in self.disk.list(&self.dir).unwrap_or_default() {
            let path = self.dir.join(&name);
            if name.starts_with("gen-") && path != keep {
                let _ = self.disk.remove_dir_all(&path);
            }
        }
    }
}

/// Deletes the partial `snap.*.generating` files that sled can leave after a crash, and that keep
/// it from opening. sled then recovers from its own internal log.
fn remove_torn_snapshots(disk: &dyn Files, path: &Path) -> io::Result<()> {
    let names = match disk.list(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        names => names?,
    };
    let torn = |name: &String| name.starts_with("snap.") && name.ends_with(".generating");
    names.iter().filter(|name| torn(name)).try_for_each(|name| disk.remove(&path.join(name)))
}

fn directory_number(name: &str) -> Option<u64> {
    name.strip_prefix("gen-")?.parse().ok()
}

/// Parses a file that holds only a number.
fn parse_number(text: &[u8]) -> Option<u32> {
    std::str::from_utf8(text).ok()?.trim().parse().ok()
}

fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(io) if io.to_string().contains("could not acquire lock"))
}
