//! Removes every file that can still hold a deleted record.
//!
//! The replica retires its log files and builds two new snapshots. Ordinary housekeeping then
//! deletes the older snapshots, sled directories and log files, so Raft sees only a normal log
//! compaction, and the node can still recover from one damaged snapshot.

use std::io;
use std::time::Duration;

use thiserror::Error;
use tokio::time::{Instant, sleep};
use transport::BoxFuture;

use crate::error::SnapshotError;
use crate::replica::Replica;
use crate::snapshots::size_estimate;
use crate::storage::completion::completion;
use crate::storage::files::run_blocking;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause between the writes that prepare a new log file, which leaves the disk to appends.
const FILL_PAUSE: Duration = Duration::from_millis(2);

/// Why old files may remain. It is always safe to start the purge again.
#[derive(Debug, Error)]
pub enum PurgeError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("timed out while waiting for {0}")]
    Timeout(String),
}

type AppendEntry<'a> = &'a (dyn Fn() -> BoxFuture<'a, ()> + Sync);

impl Replica {
    /// Replaces the log files, snapshots and sled files, and empties the quarantine. Returns an index:
    /// no file holds a log entry up to that index, or a record that such an entry deleted.
    ///
    /// `append_entry` must try to commit any entry, because an idle log allows no new snapshot.
    pub fn purge_old_files<'a>(
        &'a self,
        append_entry: AppendEntry<'a>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u64, PurgeError>> {
        Box::pin(async move {
            let state = self.0.store.meta();
            if !self.0.budget.fits(size_estimate(&state)) {
                return Err(SnapshotError::StorageFull.into());
            }
            let applied = state.index();
            let generation = self.0.store.generations().next_number();
            let retired_upto = self.retire_log_files(deadline).await?;
            let first = self.snapshot_at(applied.max(retired_upto), append_entry, deadline).await?;
            self.snapshot_at(first + 1, append_entry, deadline).await?;
            loop {
                let replica = self.clone();
                let old_file = run_blocking(move || replica.find_old_file(applied, generation));
                let Some(name) = old_file.await? else { break };
                pause(POLL_INTERVAL, deadline, &format!("the deletion of {name}")).await?;
            }
            // The quarantine comes last, because an old snapshot may have been moved there meanwhile.
            let replica = self.clone();
            run_blocking(move || replica.0.snapshots.empty_quarantine()).await?;
            Ok(applied)
        })
    }

    /// Returns the highest index in the retired files.
    async fn retire_log_files(&self, deadline: Instant) -> Result<u64, PurgeError> {
        let log = &self.0.log;
        let before = log.stats().retirements;
        while log.stats().retirements == before {
            pause(FILL_PAUSE, deadline, "disk space for a new log file").await?;
            let (done, written) = completion();
            log.retire_files(done);
            written.await.map_err(io::Error::other)??;
        }
        Ok(log.stats().retired_upto.unwrap_or(0))
    }

    /// Builds a snapshot that includes entry `index`, and returns the snapshot's index.
    async fn snapshot_at(
        &self,
        index: u64,
        append_entry: AppendEntry<'_>,
        deadline: Instant,
    ) -> Result<u64, PurgeError> {
        while self.0.store.applied_index() < index {
            append_entry().await;
            pause(POLL_INTERVAL, deadline, "a new entry from the leader").await?;
        }
        Ok(self.snapshot(deadline).await?)
    }

    /// Describes a file that the purge has not deleted yet, if there is one. This lists the
    /// directories on disk, because the background task that deletes old files ignores failures.
    fn find_old_file(&self, index: u64, generation: u64) -> io::Result<Option<String>> {
        if self.0.log.stats().retired_upto.is_some() {
            return Ok(Some("log files that a slow member may still need".into()));
        }
        let snapshot = self.0.snapshots.find_older_than(index)?;
        let state = self.0.store.generations().find_older_than(generation)?;
        Ok(snapshot.or(state).map(|path| path.display().to_string()))
    }
}

async fn pause(duration: Duration, deadline: Instant, awaited: &str) -> Result<(), PurgeError> {
    if Instant::now() >= deadline {
        return Err(PurgeError::Timeout(awaited.into()));
    }
    sleep(duration).await;
    Ok(())
}
