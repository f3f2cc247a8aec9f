//! Builds a snapshot from a point-in-time view while the state continues to change.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use openraft::RaftSnapshotBuilder;

use crate::metrics::{SNAPSHOT_ABORTS, SNAPSHOT_BUILD_SECONDS, SNAPSHOT_BUILDS};
use crate::snapshots::{
    CHUNK_RECORDS, RaftSnapshot, SnapshotDirectory, SnapshotFile, SnapshotWriter,
};
use crate::state::freeze::FrozenState;
use crate::state::log_size::LogSize;
use crate::state::store::StateStore;
use crate::status::SnapshotProgress;
use crate::storage::files::corruption_error;
use crate::storage::files::run_blocking;
use crate::types::{SnapshotMeta, TypeConfig};

pub(crate) struct SnapshotBuilder {
    store: Arc<StateStore>,
    snapshots: Arc<SnapshotDirectory>,
    log_size: Arc<LogSize>,
}

impl SnapshotBuilder {
    pub(crate) fn new(
        store: Arc<StateStore>,
        snapshots: Arc<SnapshotDirectory>,
        log_size: Arc<LogSize>,
    ) -> Self {
        Self { store, snapshots, log_size }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let store = Arc::clone(&self.store);
        let snapshots = Arc::clone(&self.snapshots);
        // Read the count of applied log bytes before capturing the state for this snapshot. Entries
        // applied in between then count towards triggering the next snapshot, instead of being
        // missed.
        let applied = self.log_size.applied();
        let built = run_blocking(move || build(&store, &snapshots, &store.freeze()?)).await;
        let file = match built {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                tracing::error!(%error, "a snapshot build was aborted: the disk is full");
                SNAPSHOT_ABORTS.inc();
                return Ok(empty_snapshot());
            }
            Err(error) => {
                self.store.fatal().raise(format!("cannot build a snapshot: {error}"));
                return Err(error);
            }
        };
        self.log_size.snapshot_taken(applied);
        // Sync the state machine to disk, because the Raft log may now be purged up to this
        // snapshot. This also persists its switch from the previous snapshot file to the new one.
        self.store.flush().await?;
        let store = Arc::clone(&self.store);
        let snapshots = Arc::clone(&self.snapshots);
        let base_updated = run_blocking(move || {
            snapshots.set_base(store.base());
            Ok(())
        });
        base_updated.await?;
        Ok(RaftSnapshot { meta: file.meta.clone(), snapshot: file })
    }
}

/// Returns an empty snapshot to hand to openraft when a build is abandoned. Returning an error
/// would stop Raft, whereas openraft ignores a snapshot that is no newer than its current one.
fn empty_snapshot() -> RaftSnapshot {
    let meta = SnapshotMeta::default();
    let file = SnapshotFile {
        path: PathBuf::new(),
        meta: meta.clone(),
        bytes: 0,
        contents: Arc::default(),
    };
    RaftSnapshot { meta, snapshot: file }
}

pub(crate) fn build(
    store: &StateStore,
    snapshots: &SnapshotDirectory,
    frozen: &FrozenState,
) -> io::Result<SnapshotFile> {
    let temporary = snapshots.temporary_path();
    let built = write(store, snapshots, frozen, &temporary);
    *snapshots.progress() = None;
    built.inspect_err(|_| {
        // Delete the incomplete snapshot to free its disk space.
        let _ = snapshots.disk().remove(&temporary);
    })
}

fn write(
    store: &StateStore,
    snapshots: &SnapshotDirectory,
    frozen: &FrozenState,
    temporary: &Path,
) -> io::Result<SnapshotFile> {
    let started = Instant::now();
    let meta = SnapshotMeta {
        last_log_id: frozen.meta.applied,
        last_membership: frozen.meta.membership.clone(),
    };
    let mut writer =
        SnapshotWriter::create(snapshots.disk(), temporary, snapshots.origin(), &meta)?;
    let mut records = frozen.records();
    let mut progress = SnapshotProgress { records_written: 0, records: frozen.meta.records };
    loop {
        *snapshots.progress() = Some(progress);
        if !store.is_current(frozen) {
            // A newer snapshot from the leader was installed during the build, so return that one.
            let _ = snapshots.disk().remove(temporary);
            let newest = snapshots.newest();
            return newest.ok_or_else(|| io::Error::other("the installed snapshot is gone"));
        }
        let read = || records.by_ref().take(CHUNK_RECORDS).collect::<Result<Vec<_>, _>>();
        let chunk = store.generations().damage().guard(read).map_err(io::Error::other)?;
        if chunk.is_empty() {
            break;
        }
        writer.records(&chunk)?;
        progress.records_written += chunk.len() as u64;
    }
    let index = writer.finish()?;
    if !index.totals().has_same_totals(&frozen.meta) {
        let description = "its records do not match its digest any more";
        store.mark_corrupt(description);
        return Err(corruption_error(description));
    }
    let file = snapshots.add(&SnapshotFile::new(snapshots.disk(), temporary, meta, index)?)?;
    store.rebase(frozen, &file)?;
    SNAPSHOT_BUILDS.inc();
    SNAPSHOT_BUILD_SECONDS.record(started.elapsed());
    tracing::info!(index = file.index(), records = frozen.meta.records, "a snapshot was built");
    Ok(file)
}
