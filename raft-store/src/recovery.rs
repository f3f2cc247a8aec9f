//! Recovers a replica's files after a shutdown, a crash or corruption.
//!
//! 1. Lock the directory and check that it belongs to this replica.
//! 2. Verify the log and the vote. The node does not start if they are corrupt.
//! 3. Move corrupt snapshots to the quarantine directory.
//! 4. Verify the state's index. [`rebuild`] the state if it is corrupt or ends before the log begins.
//! 5. Query the reachable peers. The node does not start if two of them report that it has lost a
//!    vote or an acknowledged entry.

mod compare;
mod fetch;
mod identity;
mod peer_client;
mod rebuild;
mod report;

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) use self::compare::compare;
#[cfg(test)]
pub(crate) use self::fetch::FetchError;
pub(crate) use self::fetch::SnapshotFetcher;
pub(crate) use self::identity::ReplicaIdentity;
pub(crate) use self::peer_client::RecoveryClient;
pub(crate) use self::rebuild::{FetchSnapshot, no_peers};
pub use self::report::{RecoveryPath, RecoveryReport};
use crate::config::Config;
use crate::error::OpenError;
use crate::fatal::FatalSignal;
use crate::leaves::{ExtraLeaves, LeafStore};
use crate::metrics::{WAL_SYNC_SECONDS, WAL_SYNCS};
use crate::snapshots::SnapshotDirectory;
use crate::state::{
    DamageMonitor, FormatCheckError, Generations, OpenGeneration, StateStore, View,
};
use crate::storage::files::{make_dir, read};

/// The open log, state and snapshots of a recovered replica.
pub(crate) struct OpenStorage {
    pub(crate) lock: File,
    pub(crate) log: wal::Log,
    pub(crate) store: Arc<StateStore>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) report: RecoveryReport,
}

pub(crate) fn create(config: &Config, fatal: &FatalSignal) -> Result<OpenStorage, OpenError> {
    let lock = lock_empty_dir(config)?;
    let log = wal::Log::create(&config.dir.join("log"), log_options(config))?;
    let (generations, snapshots) = open_directories(config)?;
    let loaded = rebuild::empty(&generations)?;
    // Write `node.json` last, because its presence marks the replica as fully created.
    ReplicaIdentity::from_config(config).write(config)?;
    let report = RecoveryReport {
        path: RecoveryPath::Created,
        quarantined: None,
        trimmed_log_bytes: 0,
        applied_index: loaded.meta.index(),
        last_log_index: 0,
        compared_with: Vec::new(),
        doubted_by: None,
    };
    let store = open_store(config, fatal, generations, loaded, &snapshots)?;
    Ok(OpenStorage { lock, log, store, snapshots: Arc::new(snapshots), report })
}

pub(crate) fn open(
    config: &Config,
    fatal: &FatalSignal,
    fetch: FetchSnapshot<'_>,
) -> Result<OpenStorage, OpenError> {
    let dir = &config.dir;
    let path = dir.join("node.json");
    let identity = match read(&*config.files, &path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(OpenError::Absent(dir.clone()));
        }
        identity => identity.map_err(OpenError::io(&path))?,
    };
    let lock = lock(dir)?;
    ReplicaIdentity::from_config(config).check(dir, &identity)?;
    let (log, recovered) = wal::Log::open(&dir.join("log"), log_options(config))?;
    let (generations, snapshots) = open_directories(config)?;
    let (loaded, path, quarantined) = rebuild::open_state(&generations, &snapshots, &log, fetch)?;
    let last_log_index = recovered.last.map_or(0, |(index, _)| index);
    check_log_covers_state(&loaded, &snapshots, last_log_index)?;
    let report = RecoveryReport {
        path,
        quarantined,
        trimmed_log_bytes: recovered.trimmed_bytes,
        applied_index: loaded.meta.index(),
        last_log_index,
        compared_with: Vec::new(),
        doubted_by: None,
    };
    let store = open_store(config, fatal, generations, loaded, &snapshots)?;
    Ok(OpenStorage { lock, log, store, snapshots: Arc::new(snapshots), report })
}

/// Locks an empty directory, to create a replica in it.
pub(crate) fn lock_empty_dir(config: &Config) -> Result<File, OpenError> {
    let dir = &config.dir;
    let files = &*config.files;
    make_dir(files, dir).map_err(OpenError::io(dir))?;
    let names = files.list(dir).map_err(OpenError::io(dir))?;
    if names.iter().any(|name| name != "LOCK") {
        return Err(OpenError::NotEmpty(dir.clone()));
    }
    lock(dir)
}

fn lock(dir: &Path) -> Result<File, OpenError> {
    let path = dir.join("LOCK");
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(OpenError::io(&path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(OpenError::Locked(dir.to_path_buf())),
        Err(TryLockError::Error(error)) => Err(OpenError::io(path)(error)),
    }
}

pub(crate) fn log_options(config: &Config) -> wal::Options {
    let identity = wal::LogOwner { cluster: config.cluster.0, node: config.node.0 };
    wal::Options {
        segment_bytes: config.segment_bytes,
        idle_mark: config.log_idle_mark,
        files: Arc::clone(&config.files),
        on_sync: |took| {
            WAL_SYNCS.inc();
            WAL_SYNC_SECONDS.record(took);
        },
        on_busy: telemetry::stages::set_disk_busy,
        ..wal::Options::new(identity)
    }
}

pub(crate) fn open_directories(
    config: &Config,
) -> Result<(Generations, SnapshotDirectory), OpenError> {
    let mut config = config.clone();
    if DamageMonitor::new(&config).is_full_check_requested() {
        tracing::warn!("checking the whole state, because the last run could not read or write it");
        config.startup_check_bytes = u64::MAX;
    }
    let snapshots =
        SnapshotDirectory::open(&config).map_err(OpenError::io(config.dir.join("snapshots")))?;
    let generations = Generations::new(&config).map_err(OpenError::io(config.dir.join("state")))?;
    Ok((generations, snapshots))
}

/// Fails if the state is ahead of the log. Entries are applied only once durable, so this means
/// that the log has lost entries. The exception is a crash between installing a snapshot and the
/// purge that follows.
fn check_log_covers_state(
    loaded: &OpenGeneration,
    snapshots: &SnapshotDirectory,
    last_log_index: u64,
) -> Result<(), OpenError> {
    let applied = loaded.meta.index();
    let installed = || snapshots.all().iter().any(|snapshot| snapshot.index() == applied);
    if applied <= last_log_index || installed() {
        return Ok(());
    }
    let description = format!("entry {applied} was applied, and the log ends at {last_log_index}");
    Err(OpenError::RolledBack { reporter: "its own state".into(), detail: description })
}

fn open_store(
    config: &Config,
    fatal: &FatalSignal,
    generations: Generations,
    loaded: OpenGeneration,
    snapshots: &SnapshotDirectory,
) -> Result<Arc<StateStore>, OpenError> {
    generations.damage().start(fatal).map_err(OpenError::io(&config.dir))?;
    View::new(&loaded).check_format(config.format_max).map_err(|error| match error {
        FormatCheckError::Newer(newer) => OpenError::Format { dir: config.dir.clone(), newer },
        FormatCheckError::Unreadable(read_error) => {
            OpenError::NoState { reason: read_error.to_string() }
        }
    })?;
    // Sync the recovered state machine to disk now. From here on its applied index is assumed to be
    // durable, and the Raft log may be purged up to it.
    let synced = generations.sync(loaded.number, &loaded.tree);
    synced.map_err(OpenError::io(generations.path(loaded.number)))?;
    // If a snapshot is newer than the state machine, openraft installs it instead of replaying the
    // log entries in between. The audit leaves of those entries will not be regenerated, so they
    // must be kept.
    let is_behind = snapshots.newest().is_some_and(|file| file.index() > loaded.meta.index());
    let extra_leaves = if is_behind { ExtraLeaves::Keep } else { ExtraLeaves::Truncate };
    let leaves = LeafStore::open(config, &View::new(&loaded), extra_leaves)
        .map_err(OpenError::io(config.audit_dir()))?;
    let store =
        StateStore::new(generations, loaded, leaves, config.record_cache_bytes, fatal.clone());
    let store = store.map_err(OpenError::io(&config.dir))?;
    snapshots.set_base(store.base());
    Ok(store)
}
