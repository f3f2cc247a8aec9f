//! Reads, copies and prunes a replica's audit log files. Every call may block on disk I/O.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use merkle_log::{Hash, Subtree};
use model::{Records, view};

use crate::config::Config;
use crate::leaves::{ExtraLeaves, LeafBatch, LeafError, LeafStore, stored_root};
use crate::state::StateStore;

/// A handle to a replica's audit log files.
#[derive(Clone, Debug)]
pub struct AuditFiles(pub(crate) Arc<StateStore>);

impl AuditFiles {
    /// Returns the range of audit leaves that a replica should store. Pruned leaves are retained
    /// until their whole segment is pruned.
    pub fn retained_range(&self) -> Range<u64> {
        let result =
            self.0.read(|view| view::audit_log(view).ok()?.zip(view::audit_head(view).ok()?));
        result.map_or(0..0, |(log, head)| {
            log.kept_from.max(self.segment_of(log.minimum).start)..head.tree.size()
        })
    }

    /// Reads and verifies the batch of audit leaves that contains index `leaf`.
    pub fn read_batch(&self, leaf: u64) -> Result<LeafBatch, LeafError> {
        self.0.leaves().read_batch(leaf, &|subtree| self.root(subtree))
    }

    /// Reads and verifies one audit leaf.
    pub fn leaf(&self, index: u64) -> Result<Vec<u8>, LeafError> {
        let batch = self.read_batch(index)?;
        let result = batch.leaves().find(|(at, _)| *at == index);
        result.map(|(_, leaf)| leaf.to_vec()).ok_or(LeafError::Missing(index))
    }

    /// Returns a double-ended iterator over batches that cover exactly the leaves in `range`.
    /// Iteration stops after an error.
    pub fn batches(&self, range: Range<u64>) -> LeafBatches<'_> {
        LeafBatches { files: self, range }
    }

    /// Splits a range of leaf indexes at segment boundaries, newest part first.
    pub fn segments(&self, mut remaining: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        std::iter::from_fn(move || {
            let start = self.segment_of(remaining.clone().next_back()?).start.max(remaining.start);
            Some(start..std::mem::replace(&mut remaining.end, start))
        })
    }

    /// Returns the hash of a subtree of the audit log's Merkle tree. Uses the hash in the
    /// replicated state if there is one, and otherwise computes it from the audit files.
    pub fn hash_of(&self, subtree: Subtree) -> Result<Hash, LeafError> {
        let last = subtree.leaves().end - 1;
        let segment = self.0.leaves().segment_of(last);
        let known = self.root(subtree);
        if known.is_some() || subtree.level >= segment.level {
            return known.ok_or(LeafError::Missing(last));
        }
        let local_subtree =
            Subtree { index: subtree.index % (1 << (segment.level - subtree.level)), ..subtree };
        // If this node lacks the subtree's last leaf, read the next batch of leaves that it does
        // have. Each batch stores the hashes of the complete subtrees before it, which may include
        // the wanted one.
        let hole =
            self.holes(last..segment.leaves().end).into_iter().find(|hole| hole.contains(&last));
        let stored_leaf = hole.map_or(last, |hole| hole.end.min(segment.leaves().end - 1));
        let batch = self.read_batch(stored_leaf)?;
        let mut result = batch.before.hash_of(local_subtree);
        let mut tree = batch.before.clone();
        for (_, leaf) in batch.leaves().take_while(|(index, _)| *index <= last) {
            tree.push_with_callback(leaf, |completed, hash| {
                result = result.or((completed == local_subtree).then_some(*hash));
            });
        }
        result.ok_or(LeafError::Missing(last))
    }

    /// Returns the parts of `range` that are known to be missing on this node, in ascending order.
    pub fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        self.0.leaves().holes(range)
    }

    /// Fills a gap in the audit files, working backwards from its end. Each batch is verified
    /// before it is stored.
    pub fn fill(&self, newest_first: &[LeafBatch]) -> Result<(), LeafError> {
        for batch in newest_first {
            self.0
                .leaves()
                .fill(batch, &|subtree| self.root(subtree))
                .map_err(|leaf_error| self.fatal_on_sync_error(leaf_error))?;
        }
        self.0.leaves().sync_files().map_err(|error| self.fatal_on_sync_error(error.into()))
    }

    /// Stops the node if the error is a failed fsync of the audit files. The kernel may have
    /// dropped recently written audit leaves, and a second fsync would falsely report success.
    fn fatal_on_sync_error(&self, leaf_error: LeafError) -> LeafError {
        if matches!(&leaf_error, LeafError::Io(error) if error.kind() == io::ErrorKind::Other) {
            self.0.fatal().raise(leaf_error.to_string());
        }
        leaf_error
    }

    /// Returns the index of the first leaf in the oldest segment file.
    pub fn oldest(&self) -> Option<u64> {
        self.0.leaves().oldest()
    }

    /// Deletes the segment files whose leaves all have an index below `leaf`.
    pub fn remove_below(&self, leaf: u64) -> io::Result<()> {
        self.0.leaves().remove_below(leaf)
    }

    /// Returns the index range of the segment that contains `leaf`.
    pub fn segment_of(&self, leaf: u64) -> Range<u64> {
        self.0.leaves().segment_of(leaf).leaves()
    }

    /// Reads the search index file of the complete segment that starts at leaf `first`. Returns
    /// `None` if it is missing or corrupt.
    pub fn sidecar(&self, first: u64) -> Option<Vec<u8>> {
        self.0.leaves().sidecar(first, &self.root(self.0.leaves().segment_of(first))?)
    }

    /// Writes the search index file of the complete segment that starts at leaf `first`.
    pub fn write_sidecar(&self, first: u64, bytes: &[u8]) -> io::Result<()> {
        let root = self.root(self.0.leaves().segment_of(first));
        root.map_or(Ok(()), |root| self.0.leaves().write_sidecar(first, &root, bytes))
    }

    fn root(&self, subtree: Subtree) -> Option<Hash> {
        self.0.read(|view| stored_root(view, subtree))
    }
}

/// A double-ended iterator over verified batches of audit leaves.
#[derive(Debug)]
pub struct LeafBatches<'a> {
    files: &'a AuditFiles,
    range: Range<u64>,
}

impl LeafBatches<'_> {
    fn take_batch_at(&mut self, leaf: u64) -> Result<LeafBatch, LeafError> {
        let range = std::mem::take(&mut self.range);
        let batch = self.files.read_batch(leaf)?.within(&range);
        self.range = if batch.first == range.start {
            batch.end()..range.end
        } else {
            range.start..batch.first
        };
        Ok(batch)
    }
}

impl Iterator for LeafBatches<'_> {
    type Item = Result<LeafBatch, LeafError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.range.clone().next().map(|leaf| self.take_batch_at(leaf))
    }
}

impl DoubleEndedIterator for LeafBatches<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.range.clone().next_back().map(|leaf| self.take_batch_at(leaf))
    }
}

/// Writes audit leaves into a replica that was just restored from `records`, and returns the ranges
/// of leaf indexes still missing. For each audit log segment, `source` must yield the batches
/// newest first.
///
/// Missing leaves are not an error, because neither a corrupt archive nor low disk space may block
/// a recovery.
pub fn seed_leaves(
    config: &Config,
    records: &impl Records,
    source: &mut dyn Iterator<Item = LeafBatch>,
) -> Result<Vec<Range<u64>>, LeafError> {
    let store = LeafStore::open(config, records, ExtraLeaves::Truncate)?;
    for batch in source {
        if config.space.free_bytes(&config.audit_dir())? <= config.reserve_bytes {
            break;
        }
        store.fill(&batch, &|subtree| stored_root(records, subtree))?;
    }
    store.sync_files()?;
    Ok(store.holes(
        view::audit_log(records).map_err(io::Error::other)?.map_or(0, |log| log.minimum)..u64::MAX,
    ))
}
