//! Buffers the newest audit leaves in memory until the flusher thread writes them, so that applying
//! a log entry writes no files.

use std::collections::VecDeque;
use std::sync::Arc;

use merkle_log::{Frontier, Hash, bundle};
use model::AuditHead;

use super::batch::LeafBatch;
use super::frame::BODY_MAX;

#[derive(Debug)]
pub(super) struct LeafBuffer {
    /// The base-2 logarithm of the number of leaves (audit log entries) per segment file.
    pub(super) level: u32,
    pub(super) size: u64,
    /// The Merkle frontier (the roots of the complete subtrees) of the audit log's newest segment.
    pub(super) tree: Frontier,
    open: LeafBatch,
    /// Finished batches waiting to be written, each with the segment's Merkle root at its end.
    pub(super) closed: VecDeque<(Arc<LeafBatch>, Hash)>,
    /// The total size of all leaves (audit log entries) appended to this buffer.
    pub(super) bytes: u64,
}

impl LeafBuffer {
    pub(super) fn starting_after(head: &AuditHead) -> Self {
        let level = head.segment_level;
        let size = head.tree.size();
        let tree = head.tree.below(level);
        let open = LeafBatch { first: size, before: tree.clone(), bundle: Vec::new() };
        Self { level, size, tree, open, closed: VecDeque::new(), bytes: 0 }
    }

    /// Appends audit leaves to the buffer, splitting them into batches and recording the Merkle
    /// root at the end of each. `head` is the audit log's Merkle tree with these leaves already
    /// added. Its hashes are reused where possible, to avoid hashing the leaves again.
    pub(super) fn extend(&mut self, head: &AuditHead, leaves: &[u8]) {
        self.level = head.segment_level;
        // A batch holds up to `2^height` audit leaves, the square root of the segment size: 256
        // leaves for a segment of 65,536.
        let height = self.level / 2;
        let mut unhashed = bundle::leaves(leaves);
        let mut count = 0;
        for leaf in bundle::leaves(leaves) {
            bundle::push(&mut self.open.bundle, leaf);
            self.size += 1;
            self.bytes += leaf.len() as u64;
            count += 1;
            let zeros = self.size.trailing_zeros();
            if zeros >= height || self.open.bundle.len() > BODY_MAX / 4 {
                let since = unhashed.by_ref().take(std::mem::take(&mut count));
                if zeros < self.level && self.size == head.tree.size() >> height << height {
                    since.for_each(drop);
                    self.tree = head.tree.below(self.level).truncate_to_level(height);
                } else {
                    since.for_each(|leaf| self.tree.push(leaf));
                }
                self.close();
            }
        }
        self.tree = head.tree.below(self.level);
    }

    pub(super) fn close(&mut self) {
        if self.open.first < self.size {
            let after = self.tree.root();
            self.tree = self.tree.below(self.level);
            let bundle = Vec::with_capacity(self.open.bundle.len() / 8 * 9);
            let next = LeafBatch { first: self.size, before: self.tree.clone(), bundle };
            self.closed.push_back((Arc::new(std::mem::replace(&mut self.open, next)), after));
        }
    }

    pub(super) fn first(&self) -> u64 {
        self.closed.front().map_or(self.open.first, |(oldest, _)| oldest.first)
    }

    pub(super) fn containing(&self, leaf: u64) -> Option<LeafBatch> {
        let all = self.closed.iter().map(|(batch, _)| &**batch).chain([&self.open]);
        all.rev().find(|batch| batch.first <= leaf).filter(|_| leaf < self.size).cloned()
    }
}
