//! Restricts writes as the disk fills up, so that the Raft log never runs out of space.
//!
//! | state | free space | still accepted |
//! |---|---|---|
//! | ok | at least the reserve | everything |
//! | low | below the reserve | reads, critical changes, membership changes, replicated entries; cryptographic operations down to 3/4 of the reserve |
//! | full | below half the reserve | reads, votes, heartbeats |
//!
//! Votes and markers written on a full disk fit into the log's preallocated segments. Free space is
//! measured periodically. Between measurements, each accepted byte is assumed to use four bytes of
//! disk, so that a burst cannot overshoot. A leader also considers the disk space that voters
//! report, and rejects a change that no quorum could store.
//!
//! This module does not free space. An operator or a log purge does that.

mod quorum;
mod state;

use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use quorum::VoterDisks;
pub use state::{AuditCapacity, DiskStatus, StorageState};

use crate::metrics::STORAGE_REJECTIONS;

/// Estimated write amplification: each command byte goes to the log, to sled more than once, and to
/// a snapshot.
const WRITE_AMPLIFICATION: u64 = 4;

/// With fewer free inodes than this the disk counts as full, however many bytes are free.
const INODES_MIN: u64 = 64;

/// Reports the disk space available in a directory.
pub trait FreeSpace: Debug + Send + Sync {
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;

    fn total_bytes(&self, dir: &Path) -> io::Result<u64> {
        file_system(dir).map(|stats| stats.f_blocks.saturating_mul(stats.f_frsize))
    }
}

/// Measures free space with `statvfs` on the directory or its nearest existing ancestor.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSpace;

impl FreeSpace for DiskSpace {
    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let stats = file_system(dir)?;
        // Some file systems have no limit on inodes and report a count of 0.
        if stats.f_files > 0 && stats.f_favail < INODES_MIN {
            return Ok(0);
        }
        Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
    }
}

#[derive(Debug)]
pub(crate) struct DiskBudget {
    dir: PathBuf,
    /// A separate disk for the audit files, if any. The disk with less free space determines which
    /// writes are accepted.
    audit_disk: Option<PathBuf>,
    space: Arc<dyn FreeSpace>,
    reserve: u64,
    /// The result of the last free-space measurement.
    measured: Mutex<DiskStatus>,
    /// Bytes accepted for writing since the last free-space measurement.
    spent: AtomicU64,
    voters: Mutex<VoterDisks>,
}

impl DiskBudget {
    /// Creates a tracker for the free disk space in `dir`, which must exist, and takes a first
    /// measurement.
    pub(crate) fn new(dir: &Path, space: Arc<dyn FreeSpace>, reserve: u64) -> io::Result<Self> {
        let free_bytes = space.free_bytes(dir)?;
        let state = classify(StorageState::Ok, free_bytes, reserve);
        Ok(Self {
            dir: dir.to_path_buf(),
            audit_disk: None,
            space,
            reserve,
            measured: Mutex::new(DiskStatus { state, free_bytes }),
            spent: AtomicU64::new(0),
            voters: Mutex::default(),
        })
    }

    pub(crate) fn with_audit_disk(self, audit_disk: Option<PathBuf>) -> Self {
        Self { audit_disk, ..self }
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let audit = self.audit_disk.as_ref().map(|dir| self.space.free_bytes(dir)).transpose()?;
        Ok(self.space.free_bytes(&self.dir)?.min(audit.unwrap_or(u64::MAX)))
    }

    /// Returns the disk space available to the audit log, excluding space needed for the next
    /// snapshot.
    pub(crate) fn audit_capacity(&self, snapshot_bytes: u64) -> io::Result<AuditCapacity> {
        let (dir, snapshot_reserve) =
            self.audit_disk.as_ref().map_or((&self.dir, snapshot_bytes), |dir| (dir, 0));
        let free = self.space.free_bytes(dir)?;
        let total = self.space.total_bytes(dir)?;
        Ok(AuditCapacity {
            free: free.saturating_sub(snapshot_reserve),
            total,
            reserve: self.reserve,
        })
    }

    /// Whether this node and a quorum have disk space for the audit records of cryptographic
    /// operations. Those records may use a quarter of the emergency disk reserve; the rest is kept
    /// for revocations and membership changes.
    pub(crate) fn has_space_for_operations(&self) -> bool {
        let has_space = |disk: &DiskStatus| {
            disk.state == StorageState::Ok || disk.free_bytes >= operations_threshold(self.reserve)
        };
        has_space(&self.storage()) && self.voters().is_quorum(has_space)
    }

    /// Returns how many more bytes can be written before cryptographic operations are rejected for
    /// lack of disk space.
    pub(crate) fn space_for_operations(&self) -> u64 {
        self.storage().free_bytes.saturating_sub(operations_threshold(self.reserve))
    }

    /// Whether a file of this size fits without using the reserved disk space.
    pub(crate) fn fits_outside_reserve(&self, bytes: u64) -> bool {
        self.storage().free_bytes >= bytes.saturating_add(self.reserve)
    }

    /// Measures free disk space, and logs transitions between `ok`, `low` and `full`.
    pub(crate) fn measure(&self) -> DiskStatus {
        // Reset the count of recently written bytes before measuring free space, not after. The
        // measurement may miss concurrent writes, so those must remain in the count.
        let spent = self.spent.swap(0, Ordering::Relaxed);
        let free_bytes = match self.free_bytes() {
            Ok(free_bytes) => free_bytes,
            Err(error) => {
                tracing::warn!(%error, "cannot measure free disk space");
                self.spent.fetch_add(spent, Ordering::Relaxed);
                return self.storage();
            }
        };
        let mut measured = self.measured();
        let before = measured.state;
        let state = classify(before, free_bytes, self.reserve);
        *measured = DiskStatus { state, free_bytes };
        drop(measured);
        let reserve = self.reserve;
        match state {
            _ if state == before => {}
            StorageState::Ok => tracing::info!(free_bytes, "the disk has enough free space again"),
            StorageState::Low => {
                tracing::warn!(free_bytes, reserve, "the disk is nearly full: changes are refused");
            }
            StorageState::Full => {
                tracing::error!(free_bytes, reserve, "the disk is full: no entries are accepted");
            }
        }
        DiskStatus { state, free_bytes }
    }

    /// Estimates the current free space: the last measurement minus the writes accepted since.
    pub(crate) fn storage(&self) -> DiskStatus {
        let DiskStatus { state, free_bytes } = *self.measured();
        let spent = self.spent.load(Ordering::Relaxed).saturating_mul(WRITE_AMPLIFICATION);
        let free_bytes = free_bytes.saturating_sub(spent);
        DiskStatus { state: classify(state, free_bytes, self.reserve), free_bytes }
    }

    /// Whether the leader and a quorum have enough free disk space to accept another command. If
    /// so, counts the command's `bytes` against the estimated free space.
    pub(crate) fn admit_change(&self, may_use_reserve: bool, bytes: u64) -> bool {
        let needed = if may_use_reserve { StorageState::Low } else { StorageState::Ok };
        let state = self.storage().state.min(self.voters().quorum_state());
        if state < needed {
            STORAGE_REJECTIONS.inc();
            return false;
        }
        self.spent.fetch_add(bytes, Ordering::Relaxed);
        true
    }

    /// Whether a follower has disk space for this many bytes of replicated entries. The leader has
    /// already stored them, so they are rejected only if the disk is full.
    pub(crate) fn admit_entries(&self, bytes: u64) -> bool {
        if self.storage().state == StorageState::Full && self.measure().state == StorageState::Full
        {
            return false;
        }
        self.spent.fetch_add(bytes, Ordering::Relaxed);
        true
    }

    /// Deducts bytes written outside the Raft log, such as a received snapshot, from the estimated
    /// free disk space.
    pub(crate) fn count_written(&self, bytes: u64) {
        // The free-space estimate multiplies `spent` by `WRITE_AMPLIFICATION`. These bytes reach
        // the disk only once, so divide by that factor first.
        self.spent.fetch_add(bytes / WRITE_AMPLIFICATION, Ordering::Relaxed);
    }

    /// Whether a file of this size leaves enough space for the log.
    pub(crate) fn fits(&self, bytes: u64) -> bool {
        self.storage().free_bytes >= bytes.saturating_add(full_threshold(self.reserve))
    }

    pub(crate) fn voters(&self) -> MutexGuard<'_, VoterDisks> {
        self.voters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn measured(&self) -> MutexGuard<'_, DiskStatus> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn file_system(mut dir: &Path) -> io::Result<rustix::fs::StatVfs> {
    loop {
        match (rustix::fs::statvfs(dir), dir.parent()) {
            (Err(rustix::io::Errno::NOENT), Some(parent)) => dir = parent,
            (stats, _) => return Ok(stats?),
        }
    }
}

fn operations_threshold(reserve: u64) -> u64 {
    reserve / 4 * 3
}

/// Returns the free space below which the disk counts as full and log entries are rejected.
fn full_threshold(reserve: u64) -> u64 {
    reserve / 2
}

/// Classifies free disk space as ok, low or full. To avoid flapping, a disk returns to a better
/// class only once its free space is one eighth above that class's threshold.
fn classify(before: StorageState, free: u64, reserve: u64) -> StorageState {
    let reaches = |threshold: u64, from_below: bool| {
        free >= if from_below { threshold + threshold / 8 } else { threshold }
    };
    if !reaches(full_threshold(reserve), before == StorageState::Full) {
        StorageState::Full
    } else if !reaches(reserve, before != StorageState::Ok) {
        StorageState::Low
    } else {
        StorageState::Ok
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct FixedSpace(AtomicU64);

    impl FreeSpace for FixedSpace {
        fn free_bytes(&self, _: &Path) -> io::Result<u64> {
            Ok(self.0.load(Ordering::Relaxed))
        }
    }

    #[test]
    fn disk_state_improves_with_hysteresis() {
        use StorageState::{Full, Low, Ok};
        for (before, free, after) in [
            (Ok, 800, Ok),
            (Ok, 799, Low),
            (Ok, 399, Full),
            (Low, 800, Low),
            (Low, 899, Low),
            (Low, 900, Ok),
            (Low, 399, Full),
            (Full, 400, Full),
            (Full, 450, Low),
            (Full, 899, Low),
            (Full, 900, Ok),
        ] {
            assert_eq!(classify(before, free, 800), after, "{free} free, {before:?} before");
        }
    }

    #[test]
    fn write_burst_is_rejected_before_the_next_measurement() {
        let space = Arc::new(FixedSpace(AtomicU64::new(10_000)));
        let budget =
            DiskBudget::new(Path::new("/"), space.clone(), 8_000).expect("free space is measured");
        assert!(budget.admit_change(false, 501));
        assert!(!budget.admit_change(false, 1), "write amplification may have used up the margin");
        assert!(budget.admit_change(true, 1_000), "a revocation may use the reserve");
        assert!(!budget.admit_change(true, 1), "half of the reserve is kept for the log");
        assert!(
            budget.admit_entries(1),
            "free space is measured again before entries are rejected"
        );
        // A new measurement shows that the writes used less space than estimated.
        assert_eq!(budget.measure(), DiskStatus { state: StorageState::Ok, free_bytes: 10_000 });
        assert!(budget.admit_change(false, 400));
        space.0.store(3_999, Ordering::Relaxed);
        assert_eq!(budget.measure().state, StorageState::Full);
        assert!(!budget.admit_entries(1) && !budget.admit_change(true, 1) && !budget.fits(0));
        space.0.store(9_000, Ordering::Relaxed);
        assert!(budget.admit_entries(1), "the next measurement finds the freed space");
    }
}
