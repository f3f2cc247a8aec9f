//! Combines the newest audit leaves, which are in memory, and the segment files on disk into one
//! store.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use merkle_log::{Hash, Subtree, bundle};
use model::{AuditHead, Records, view};
use wal::Files;

use super::batch::LeafBatch;
use super::frame::BODY_MAX;
use super::segments::{ExtraLeaves, SegmentFiles};
use super::tail::LeafBuffer;
use crate::config::Config;

/// The size of the largest batch that is accepted from a peer or an archive.
pub(crate) const BUNDLE_BYTES_MAX: usize = BODY_MAX / 2;
/// The delay between attempts to write to a full disk.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// An error from reading or storing audit leaves.
#[derive(Debug, thiserror::Error)]
pub enum LeafError {
    #[error("this node does not have leaf {0} of the audit log")]
    Missing(u64),
    #[error("the leaves from {0} on do not hash to this node's audit log")]
    HashMismatch(u64),
    #[error("cannot access the audit files: {0}")]
    Io(#[from] io::Error),
}

/// A callback that looks up the trusted hash of a subtree of the audit log's Merkle tree. The
/// hashes come from the replicated state, which has them only for subtrees that span at least one
/// whole segment file.
pub(crate) type RootLookup<'a> = &'a dyn Fn(Subtree) -> Option<Hash>;

pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

pub(crate) fn stored_root(records: &impl Records, subtree: Subtree) -> Option<Hash> {
    view::audit_subtree(records, subtree).ok().flatten()
}

#[derive(Debug)]
pub(crate) struct LeafStore {
    /// The audit log's segment files. To avoid deadlock, take this lock before `tail`, and never
    /// while holding the state machine's lock.
    segments: Mutex<SegmentFiles>,
    tail: Mutex<LeafBuffer>,
    is_closing: AtomicBool,
}

impl LeafStore {
    pub(crate) fn open(
        config: &Config,
        records: &impl Records,
        extra_leaves: ExtraLeaves,
    ) -> io::Result<Self> {
        let (segments, tail) =
            load(Arc::clone(&config.files), config.audit_dir(), records, extra_leaves)?;
        Ok(Self { segments: segments.into(), tail: tail.into(), is_closing: false.into() })
    }

    /// Buffers new audit leaves in memory. Returns the index of the first one, and the running
    /// total of appended bytes before and after this call.
    pub(crate) fn append(&self, head: &AuditHead, leaves: &[u8]) -> (u64, Range<u64>) {
        let mut tail = self.tail();
        let first = tail.size;
        let before = tail.bytes;
        tail.extend(head, leaves);
        (first, before..tail.bytes)
    }

    /// Moves the end of the local audit log forward to match a newly installed snapshot. Snapshots
    /// contain no audit leaves, so the leaves in between are marked as missing on this node.
    pub(crate) fn resume(&self, records: &impl Records) -> io::Result<()> {
        self.sync()?;
        let mut segments = self.segments();
        (*segments, *self.tail()) = load(
            Arc::clone(&segments.files),
            segments.dir.clone(),
            records,
            ExtraLeaves::Truncate,
        )?;
        Ok(())
    }

    /// Writes the finished batches of leaves (audit log entries) from memory to their segment
    /// files, without syncing.
    pub(crate) fn write(&self) -> io::Result<()> {
        let closed = self.tail().closed.len();
        for _ in 0..closed {
            let mut segments = self.segments();
            let Some((batch, after)) = self.tail().closed.front().cloned() else { break };
            segments.write(&batch, after)?;
            self.tail().closed.pop_front();
        }
        Ok(())
    }

    /// Writes and syncs all buffered audit leaves. On a full disk it blocks until space is freed.
    /// Failing would stop the node, and skipping the sync would let the state machine's durable
    /// position get ahead of the audit files.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.tail().close();
        loop {
            match self.write().and_then(|()| self.segments().sync()) {
                Err(error) if is_disk_full(&error) && !self.is_closing.load(Ordering::Relaxed) => {
                    std::thread::sleep(RETRY_INTERVAL);
                }
                synced => return synced,
            }
        }
    }

    /// Begins shutdown: from now on `sync` fails on a full disk instead of waiting for space.
    pub(crate) fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    /// Returns the verified batch of audit log entries that contains the index `leaf`, from memory
    /// or from disk.
    pub(crate) fn read_batch(
        &self,
        leaf: u64,
        roots: RootLookup<'_>,
    ) -> Result<LeafBatch, LeafError> {
        let recent = self.tail().containing(leaf);
        let stored = || {
            let root = roots(self.segment_of(leaf));
            self.segments().read(leaf, root)?.ok_or(LeafError::Missing(leaf))
        };
        recent.map_or_else(stored, Ok)
    }

    /// Stores leaves from a peer or an archive, after verifying them against a locally trusted
    /// Merkle hash.
    pub(crate) fn fill(&self, batch: &LeafBatch, roots: RootLookup<'_>) -> Result<(), LeafError> {
        let first = batch.first;
        let end = batch.end();
        let (size, newest) = {
            let tail = self.tail();
            (tail.size, tail.tree.root())
        };
        let segment = self.segment_of(first.min(size));
        let is_well_formed = (first.saturating_add(1)..=size.min(segment.leaves().end))
            .contains(&end)
            && batch.before.size() == first - segment.leaves().start
            && batch.bundle.len() <= BUNDLE_BYTES_MAX
            && bundle::is_complete(&batch.bundle);
        if !is_well_formed {
            return Err(LeafError::HashMismatch(first));
        }
        let trusted = if end == segment.leaves().end {
            roots(segment).ok_or(LeafError::Missing(end))?
        } else if end == size {
            newest
        } else {
            self.read_batch(end, roots)?.tree_before(end).root()
        };
        if batch.tree_before(end).root() != trusted {
            return Err(LeafError::HashMismatch(first));
        }
        Ok(self.segments().write(batch, trusted)?)
    }

    /// Syncs the audit log's segment files, without writing the entries that are still in memory.
    pub(crate) fn sync_files(&self) -> io::Result<()> {
        self.segments().sync()
    }

    pub(crate) fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let segments = self.segments();
        let end = self.tail().first().min(range.end);
        segments.holes(range.start..end)
    }

    /// Returns the index of the first entry in the audit log's oldest segment file.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.segments().oldest()
    }

    pub(crate) fn remove_below(&self, leaf: u64) -> io::Result<()> {
        self.segments().remove_below(leaf)
    }

    pub(crate) fn unload(&self) {
        self.segments().unload();
    }

    pub(crate) fn sidecar(&self, segment: u64, root: &Hash) -> Option<Vec<u8>> {
        self.segments().sidecar(segment, root)
    }

    pub(crate) fn write_sidecar(&self, segment: u64, root: &Hash, bytes: &[u8]) -> io::Result<()> {
        self.segments().write_sidecar(segment, root, bytes)
    }

    pub(crate) fn segment_of(&self, leaf: u64) -> Subtree {
        let level = self.tail().level;
        Subtree { level, index: leaf >> level }
    }

    fn segments(&self) -> MutexGuard<'_, SegmentFiles> {
        let mut segments = self.segments.lock().unwrap_or_else(PoisonError::into_inner);
        // Refresh the number of leaves (audit log entries) per segment file from the in-memory
        // buffer, which learns it when the first leaf is applied. The state machine does not set it
        // directly, because it must not wait for the `segments` lock.
        segments.width = 1 << self.tail().level;
        segments
    }

    fn tail(&self) -> MutexGuard<'_, LeafBuffer> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn load(
    files: Arc<dyn Files>,
    dir: PathBuf,
    records: &impl Records,
    extra_leaves: ExtraLeaves,
) -> io::Result<(SegmentFiles, LeafBuffer)> {
    let head = view::audit_head(records).map_err(io::Error::other)?;
    let tail = LeafBuffer::starting_after(&head.unwrap_or_default());
    let trusted = |first: u64| {
        let segment = Subtree { level: tail.level, index: first >> tail.level };
        let end = segment.leaves().end;
        if end > tail.size {
            return Ok(Some((tail.size, tail.tree.root())));
        }
        let root = view::audit_subtree(records, segment).map_err(io::Error::other)?;
        Ok(root.map(|root| (end, root)))
    };
    Ok((SegmentFiles::open(files, dir, (1 << tail.level, tail.size), extra_leaves, trusted)?, tail))
}
