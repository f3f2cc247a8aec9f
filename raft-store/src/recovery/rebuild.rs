//! Opens the state machine's database, or rebuilds it if it is corrupt or needs Raft log entries
//! that have been purged.
//!
//! A rebuild starts from the newest local snapshot that the remaining log can continue. Failing
//! that, it replays the whole log or fetches a peer's snapshot. The corrupt database is
//! quarantined.

use std::io;
use std::time::Duration;

use super::fetch::FetchError;
use crate::error::OpenError;
use crate::recovery::report::RecoveryPath;
use crate::snapshots::{SnapshotDirectory, SnapshotFile};
use crate::state::{GenerationError, Generations, OpenGeneration};
use crate::storage::corruption::Corruption;

/// A second corruption within this period is treated as a hardware fault, and the node does not
/// start.
const REPEAT_CORRUPTION_WINDOW: Duration = Duration::from_hours(1);

/// A callback that downloads a peer's snapshot that includes the given log index.
pub(crate) type FetchSnapshot<'a> = &'a dyn Fn(&SnapshotDirectory, u64) -> Result<(), FetchError>;

/// A snapshot download callback that always fails, for recovery without peers.
pub(crate) fn no_peers(_: &SnapshotDirectory, _: u64) -> Result<(), FetchError> {
    Err(FetchError::NotAttempted)
}

/// Opens or rebuilds the state. Also returns how it was recovered and, after a rebuild, what was
/// wrong with the old state.
pub(super) fn open_state(
    generations: &Generations,
    snapshots: &SnapshotDirectory,
    log: &wal::Log,
    fetch: FetchSnapshot<'_>,
) -> Result<(OpenGeneration, RecoveryPath, Option<String>), OpenError> {
    let purged = log.state().purged.map_or(0, |purged| purged.index);
    let current = match generations.current() {
        // The `CURRENT` file, which names the active sled directory, is corrupt. This is not fatal:
        // the state machine can be rebuilt from a snapshot and the Raft log.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            tracing::error!(%error, "the file state/CURRENT is damaged");
            None
        }
        current => current.map_err(OpenError::io(generations.path(0)))?,
    };
    let number = current.as_ref().map_or(0, |current| current.number);
    let exists = generations.exists(number);
    let result = match current {
        Some(current) if exists => generations.open(&current, snapshots),
        Some(_) | None => {
            Err(GenerationError::Corrupt(Corruption::new("the state directory is missing")))
        }
    };
    let why = match result {
        Ok(loaded) if loaded.meta.index() >= purged => {
            generations.remove_others(number);
            return Ok((loaded, RecoveryPath::Whole, None));
        }
        Ok(loaded) => {
            let applied = loaded.meta.index();
            format!("the state ends at index {applied}, but the log is purged up to {purged}")
        }
        Err(GenerationError::Corrupt(damage)) => damage.to_string(),
        Err(GenerationError::Marker(error)) => {
            return Err(OpenError::io(generations.path(0))(error));
        }
    };
    tracing::error!(generation = number, %why, "the state is damaged and will be rebuilt");
    // If the corrupt sled directory is gone, an interrupted startup has already quarantined it.
    // Skip the check for repeated corruption, which would count the same incident twice and refuse
    // to start.
    if exists {
        if generations.quarantined_within(REPEAT_CORRUPTION_WINDOW) > 0 {
            let quarantine = generations.quarantine_dir().to_path_buf();
            return Err(OpenError::RepeatedCorruption { reason: why, quarantine });
        }
        let moved = generations.quarantine(number);
        moved.map_err(OpenError::io(generations.path(number)))?;
    }
    let (loaded, path) = rebuild(generations, snapshots, log, &why, fetch)?;
    // An unused sled directory can hold destroyed keys, and would keep a purge from finishing.
    generations.remove_others(loaded.number);
    Ok((loaded, path, Some(why)))
}

/// Creates an empty database for the state machine, and records it as the active one.
pub(super) fn empty(generations: &Generations) -> Result<OpenGeneration, OpenError> {
    let path = generations.path(0);
    let created = generations.create_empty();
    let loaded =
        created.and_then(|loaded| generations.activate(&loaded.current()).map(|()| loaded));
    loaded.map_err(OpenError::io(path))
}

fn rebuild(
    generations: &Generations,
    snapshots: &SnapshotDirectory,
    log: &wal::Log,
    why: &str,
    fetch: FetchSnapshot<'_>,
) -> Result<(OpenGeneration, RecoveryPath), OpenError> {
    let purged = log.state().purged.map_or(0, |purged| purged.index);
    if let Some(loaded) = from_snapshots(generations, snapshots, log, purged)? {
        return Ok((loaded, RecoveryPath::FromSnapshot));
    }
    if purged == 0 {
        return Ok((empty(generations)?, RecoveryPath::FromLog));
    }
    let why = format!("{why}; no local snapshot covers the log entries purged up to {purged}");
    tracing::warn!(%why, "requesting a snapshot from the other members");
    let fetched = fetch(snapshots, purged);
    fetched.map_err(|error| OpenError::NoState { reason: format!("{why}, and {error}") })?;
    match from_snapshots(generations, snapshots, log, purged)? {
        Some(loaded) => Ok((loaded, RecoveryPath::FromPeer)),
        None => Err(OpenError::NoState { reason: why }),
    }
}

fn from_snapshots(
    generations: &Generations,
    snapshots: &SnapshotDirectory,
    log: &wal::Log,
    purged: u64,
) -> Result<Option<OpenGeneration>, OpenError> {
    for snapshot in snapshots.all().into_iter().filter(|snapshot| snapshot.index() >= purged) {
        // Startup may have checked only this snapshot's index, and the damage may be in its chunks.
        if !snapshot.contents.is_computed
            && let Err(error) = snapshots.verify(&snapshot.path)
        {
            tracing::error!(path = %snapshot.path.display(), %error, "a snapshot is damaged");
            snapshots.quarantine(&snapshot);
            continue;
        }
        // Check the snapshot against the local log, because it may have been fetched from a peer,
        // now or during an interrupted startup.
        check_log_matches(&snapshot, log)?;
        match generations.create_from_snapshot(&snapshot) {
            Ok(loaded) => {
                let path = generations.path(loaded.number);
                generations.activate(&loaded.current()).map_err(OpenError::io(path))?;
                return Ok(Some(loaded));
            }
            Err(error) => {
                let path = snapshot.path.display();
                tracing::error!(%path, %error, "cannot rebuild the state from this snapshot");
            }
        }
    }
    Ok(None)
}

/// Fails if the log has a different term at the snapshot's last index. The log then ends in
/// uncommitted entries that conflict with the snapshot, and openraft cannot start from that.
fn check_log_matches(snapshot: &SnapshotFile, log: &wal::Log) -> Result<(), OpenError> {
    let Some(last) = snapshot.meta.last_log_id else { return Ok(()) };
    let result = log.read(last.index()..=last.index());
    let result = result.map_err(|error| OpenError::NoState { reason: error.to_string() })?;
    if result.iter().all(|entry| entry.term == **last.committed_leader_id()) {
        return Ok(());
    }
    let reason = "the end of the log conflicts with the committed entries in the snapshot".into();
    Err(OpenError::NoState { reason })
}
