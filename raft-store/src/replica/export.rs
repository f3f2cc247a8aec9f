//! Builds snapshots on demand, and provides the changes since then for incremental backups.

use std::io;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout_at};
use transport::BoxFuture;

use crate::backup::SnapshotExport;
use crate::error::SnapshotError;
use crate::replica::Replica;
use crate::snapshots::size_estimate;
use crate::state::{Journal, StateDelta, View};
use crate::storage::files::run_blocking;
use crate::types::index_of;

impl Replica {
    /// Starts keeping changed records in memory, for [`Self::read_with_changes`].
    pub fn begin_journal(&self) {
        self.read(|view| *self.0.store.journal() = Some(Journal::new(view.index())));
    }

    /// Returns the lowest index that [`Self::read_with_changes`] accepts. It rises when the journal is
    /// trimmed or overflows, and when a snapshot is installed.
    pub fn journal_start(&self) -> Option<u64> {
        self.0.store.journal().as_ref().map(Journal::start)
    }

    /// Frees the journal's memory for the changes up to `index`.
    pub fn trim_journal(&self, index: u64) {
        if let Some(journal) = self.0.store.journal().as_mut() {
            journal.trim(index);
        }
    }

    /// Reads the state together with its changes since the index `after`. They are `None` if the
    /// journal lacks some.
    pub fn read_with_changes<T>(
        &self,
        after: u64,
        read_fn: impl FnOnce(&View<'_>, Option<StateDelta>) -> T,
    ) -> T {
        self.0.store.read_with_changes(after, read_fn)
    }

    /// Builds a snapshot that holds everything applied by now, and returns its index.
    /// The build continues if the deadline passes.
    pub fn snapshot(&self, deadline: Instant) -> BoxFuture<'_, Result<u64, SnapshotError>> {
        Box::pin(async move {
            const RETRY_INTERVAL: Duration = Duration::from_millis(100);
            let target_index = self.0.store.applied_index();
            let mut metrics = self.0.raft.metrics();
            loop {
                let newest = self.0.snapshots.newest().map_or(0, |file| file.index());
                let known = index_of(metrics.borrow_and_update().snapshot.as_ref());
                if newest.min(known) >= target_index {
                    return Ok(newest);
                }
                if !self.0.budget.fits(size_estimate(&self.0.store.meta())) {
                    return Err(SnapshotError::StorageFull);
                }
                self.0.snapshots.request(target_index);
                if Instant::now() >= deadline {
                    return Err(SnapshotError::Timeout);
                }
                // openraft ignores the trigger while another snapshot is being built, so the loop
                // repeats it.
                let triggered = self.0.raft.trigger().snapshot().await;
                triggered.map_err(|_| SnapshotError::Stopped)?;
                let retry_at = deadline.min(Instant::now() + RETRY_INTERVAL);
                while let Ok(changed) = timeout_at(retry_at, metrics.changed()).await {
                    changed.map_err(|_| SnapshotError::Stopped)?;
                    if index_of(metrics.borrow_and_update().snapshot.as_ref()) >= target_index {
                        break;
                    }
                }
            }
        })
    }

    /// Opens a snapshot that holds everything applied by now, to be copied into a backup.
    pub fn export(
        &self,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<SnapshotExport, SnapshotError>> {
        Box::pin(async move {
            self.snapshot(deadline).await?;
            let replica = self.clone();
            let opened = run_blocking(move || {
                let opened = replica.0.snapshots.open_newest()?;
                let not_found = || io::Error::new(io::ErrorKind::NotFound, "the snapshot is gone");
                opened.map(|(file, source)| SnapshotExport::new(file, source)).ok_or_else(not_found)
            });
            opened.await.map_err(|error| SnapshotError::Unreadable(error.to_string()))
        })
    }
}
