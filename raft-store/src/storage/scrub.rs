//! A background scrubber that slowly rereads the records, snapshots and audit files to find
//! corruption in rarely used data. Its first pass is quick, and verifies what startup has skipped.
//!
//! A corrupt snapshot is quarantined and a new one is built. The state and its base snapshot cannot
//! be repaired while Raft runs, so the state is marked corrupt and the process stops. The next
//! startup rebuilds it as after any other corruption ([`crate::recovery`]).

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::sleep;

use crate::audit_files::AuditFiles;
use crate::consensus::raft::Raft;
use crate::metrics::{Damaged, SCRUB_DAMAGE, SCRUB_FINISHED};
use crate::snapshots::{QuarantineOutcome, SnapshotDirectory, SnapshotFile};
use crate::state::StateStore;
use crate::storage::corruption::Corruption;
use crate::storage::files::run_blocking;

/// The number of state records checked per scrub step.
const STEP_RECORDS: usize = 256;
/// The number of chunks of a snapshot checked per scrub step.
const STEP_CHUNKS: usize = 32;
const BUILD_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Scrubber {
    pub(crate) raft: Raft,
    pub(crate) store: Arc<StateStore>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    /// The target duration of one full scrub.
    pub(crate) interval: Duration,
    /// The longest pause between the steps of the first scrub.
    pub(crate) first_pause: Duration,
}

impl Scrubber {
    /// Scrubs repeatedly until the state is found corrupt or Raft stops.
    pub(crate) async fn run(self) {
        let mut is_first = true;
        loop {
            let pause = if is_first { self.pause().min(self.first_pause) } else { self.pause() };
            if let Err(why) = self.read_state(pause, is_first).await {
                SCRUB_DAMAGE[Damaged::State].inc();
                self.store.mark_corrupt(&why.to_string());
                return;
            }
            for file in self.snapshots.all() {
                let Err(why) = self.read_snapshot(&file, pause).await else { continue };
                let outcome = self.snapshots.quarantine(&file);
                if outcome == QuarantineOutcome::AlreadyRemoved {
                    continue;
                }
                let path = file.path.display();
                tracing::error!(%path, %why, "a snapshot is damaged");
                SCRUB_DAMAGE[Damaged::Snapshot].inc();
                if outcome == QuarantineOutcome::InUse {
                    self.store.mark_corrupt(&format!("its base snapshot is corrupt: {why}"));
                    return;
                }
                if self.raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            SCRUB_FINISHED.set(now.as_secs_f64());
            is_first = false;
        }
    }

    /// Returns how long to sleep before each step of the corruption scan, so that a full scan takes
    /// the configured interval.
    fn pause(&self) -> Duration {
        let state_steps = 1 + self.store.meta().records / STEP_RECORDS as u64;
        let snapshot_steps: usize = self
            .snapshots
            .all()
            .iter()
            .map(|file| 1 + file.contents.chunks.len() / STEP_CHUNKS)
            .sum();
        self.interval / u32::try_from(state_steps + snapshot_steps as u64).unwrap_or(u32::MAX)
    }

    /// Sleeps for `pause`, and then until no snapshot is being built.
    async fn wait(&self, pause: Duration) {
        sleep(pause).await;
        while self.snapshots.progress().is_some() {
            sleep(BUILD_POLL_INTERVAL).await;
        }
    }

    async fn read_state(&self, pause: Duration, is_first: bool) -> Result<(), Corruption> {
        let base = self.store.base();
        loop {
            self.wait(pause).await;
            // Building or installing a snapshot verifies every record, which is all that the first
            // scrub has to do. Starting again would keep a busy node scrubbing at this pace.
            if is_first && self.store.base() != base {
                return Ok(());
            }
            let store = Arc::clone(&self.store);
            if run_step(move || store.scrub(STEP_RECORDS)).await? {
                return Ok(());
            }
        }
    }

    async fn read_snapshot(&self, file: &SnapshotFile, pause: Duration) -> Result<(), Corruption> {
        let count = file.contents.chunks.len();
        for first in (0..=count).step_by(STEP_CHUNKS) {
            self.wait(pause).await;
            let snapshots = Arc::clone(&self.snapshots);
            let file = file.clone();
            let chunks = first..count.min(first + STEP_CHUNKS);
            run_step(move || Ok(snapshots.check(&file, &file.contents.chunks[chunks])?)).await?;
        }
        Ok(())
    }
}

/// Runs one step of a scrub on a blocking thread.
async fn run_step<T: Send + 'static>(
    step: impl FnOnce() -> Result<T, Corruption> + Send + 'static,
) -> Result<T, Corruption> {
    match run_blocking(move || Ok(panics::contain(step))).await {
        Ok(Ok(result)) => result,
        // sled panics on some kinds of corrupt data.
        Ok(Err(panic)) => Err(Corruption::new(panic.to_string())),
        // The blocking task was cancelled because the runtime is shutting down. Wait to be dropped
        // instead of reporting corruption.
        Err(_) => std::future::pending().await,
    }
}

/// Scrubs the audit files by reading them. A read marks any leaves that fail verification as
/// missing.
pub(crate) async fn scrub_leaves(files: AuditFiles, interval: Duration) {
    loop {
        let mut remaining = files.retained_range();
        let steps = 1 + remaining.end.saturating_sub(remaining.start) / merkle_log::Tile::WIDTH;
        let pause = interval / u32::try_from(steps).unwrap_or(u32::MAX);
        sleep(pause).await;
        while !remaining.is_empty() {
            let files = files.clone();
            let leaf = remaining.start;
            let step = run_blocking(move || {
                let segment = files.segment_of(leaf);
                if leaf == segment.start {
                    files.0.leaves().unload();
                }
                let after_hole =
                    |_| files.holes(leaf..segment.end).first().map_or(segment.end, |hole| hole.end);
                Ok(files.read_batch(leaf).map_or_else(after_hole, |batch| batch.end()))
            });
            let Ok(next) = step.await else { return };
            remaining.start = next;
            if next / merkle_log::Tile::WIDTH > leaf / merkle_log::Tile::WIDTH {
                sleep(pause).await;
            }
        }
    }
}
