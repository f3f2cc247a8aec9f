//! Builds a snapshot from a point-in-time view while the state continues to change.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use openraft::RaftSnapshotBuilder;

use crate::metrics::{SNAPSHOT_BUILD_SECONDS, SNAPSHOT_BUILDS, SNAPSHOT_GIVEN_UP};
use crate::snapshots::{
    Built, CHUNK_RECORDS, Chunk, SnapshotDirectory, SnapshotFile, SnapshotWriter,
};
use crate::state::freeze::Frozen;
use crate::state::log_size::LogWeight;
use crate::state::store::Store;
use crate::storage::files::damaged;
use crate::storage::files::in_background;
use crate::types::{SnapshotMeta, TypeConfig};

pub(crate) struct Builder {
    store: Arc<Store>,
    snapshots: Arc<SnapshotDirectory>,
    weight: Arc<LogWeight>,
}

impl Builder {
    pub(crate) fn new(
        store: Arc<Store>,
        snapshots: Arc<SnapshotDirectory>,
        weight: Arc<LogWeight>,
    ) -> Self {
        Self { store, snapshots, weight }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Built> {
        let (store, snapshots) = (Arc::clone(&self.store), Arc::clone(&self.snapshots));
        // Read the log size before taking the view, so that entries applied in between count
        // towards the next snapshot.
        let applied = self.weight.applied();
        let built = in_background(move || build(&store, &snapshots, &store.freeze()?)).await;
        let file = match built {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                tracing::error!(%error, "a snapshot build was aborted: the disk is full");
                SNAPSHOT_GIVEN_UP.inc();
                return Ok(nothing());
            }
            Err(error) => {
                self.store.fatal().raise(format!("a snapshot can not be built: {error}"));
                return Err(error);
            }
        };
        self.weight.snapshot_taken(applied);
        // Flush the state, because the log may now be purged up to this snapshot. The flush also
        // durably records the snapshot as the state's new base.
        self.store.flush().await?;
        let (store, snapshots) = (Arc::clone(&self.store), Arc::clone(&self.snapshots));
        let standing = in_background(move || {
            snapshots.set_base(store.base());
            Ok(())
        });
        standing.await?;
        Ok(Built { meta: file.meta.clone(), snapshot: file })
    }
}

/// Returns an empty placeholder for an abandoned build. openraft reads only its metadata and sees
/// no progress, whereas an error would stop Raft.
fn nothing() -> Built {
    let meta = SnapshotMeta::default();
    let file = SnapshotFile {
        path: PathBuf::new(),
        meta: meta.clone(),
        bytes: 0,
        contents: Arc::default(),
    };
    Built { meta, snapshot: file }
}

pub(crate) fn build(
    store: &Store,
    snapshots: &SnapshotDirectory,
    frozen: &Frozen,
) -> io::Result<SnapshotFile> {
    let temporary = snapshots.temporary_path();
    write(store, snapshots, frozen, &temporary).inspect_err(|_| {
        // Delete the incomplete snapshot to free its disk space.
        let _ = snapshots.disk().remove(&temporary);
    })
}

fn write(
    store: &Store,
    snapshots: &SnapshotDirectory,
    frozen: &Frozen,
    temporary: &Path,
) -> io::Result<SnapshotFile> {
    let started = Instant::now();
    let meta = SnapshotMeta {
        last_log_id: frozen.note.applied,
        last_membership: frozen.note.membership.clone(),
    };
    let mut writer =
        SnapshotWriter::create(snapshots.disk(), temporary, snapshots.origin(), &meta)?;
    let mut records = frozen.records();
    loop {
        if !store.is_current(frozen) {
            // A newer snapshot from the leader was installed during the build, so return that one.
            let _ = snapshots.disk().remove(temporary);
            let newest = snapshots.newest();
            return newest.ok_or_else(|| io::Error::other("the installed snapshot is gone"));
        }
        let chunk = records.by_ref().take(CHUNK_RECORDS).collect::<Result<Chunk, _>>();
        let chunk = chunk.map_err(io::Error::other)?;
        if chunk.is_empty() {
            break;
        }
        writer.records(&chunk)?;
    }
    if !writer.sums().sums_to(&frozen.note) {
        let what = "its records do not match its digest any more";
        store.condemn(what);
        return Err(damaged(what));
    }
    writer.finish()?;
    let file = snapshots.add(&snapshots.verify(temporary)?)?;
    store.rebase(frozen, &file)?;
    SNAPSHOT_BUILDS.inc();
    SNAPSHOT_BUILD_SECONDS.record(started.elapsed());
    tracing::info!(index = file.index(), records = frozen.note.records, "a snapshot was built");
    Ok(file)
}
