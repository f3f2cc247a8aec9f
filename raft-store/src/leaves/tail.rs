//! The newest leaves, in memory until the flusher has written them: `apply` touches no file.

use std::collections::VecDeque;
use std::sync::Arc;

use audit::{Frontier, Hash, bundle};
use domain::AuditHead;

use super::frame::BODY_MAX;
use super::stretch::Stretch;

#[derive(Debug)]
pub(super) struct Tail {
    /// A segment has 2^this leaves.
    pub(super) level: u32,
    pub(super) size: u64,
    /// Of the leaves of the newest segment.
    pub(super) tree: Frontier,
    open: Stretch,
    /// Each with the root behind it.
    pub(super) closed: VecDeque<(Arc<Stretch>, Hash)>,
    /// Of all leaves that were appended.
    pub(super) bytes: u64,
}

impl Tail {
    pub(super) fn behind(head: &AuditHead) -> Self {
        let (level, size) = (head.segment_level, head.tree.size());
        let tree = head.tree.below(level);
        let open = Stretch { first: size, before: tree.clone(), bundle: Vec::new() };
        Self { level, size, tree, open, closed: VecDeque::new(), bytes: 0 }
    }

    /// `apply` has hashed the leaves into `head`. Only the end of a stretch among them has them hashed again.
    pub(super) fn extend(&mut self, head: &AuditHead, leaves: &[Vec<u8>]) {
        self.level = head.segment_level;
        let mut hashed = 0;
        for (count, leaf) in (1..).zip(leaves) {
            bundle::push(&mut self.open.bundle, leaf);
            self.size += 1;
            self.bytes += leaf.len() as u64;
            // With segments of 65,536 a stretch is a tile.
            if self.size.trailing_zeros() >= self.level / 2 || self.open.bundle.len() > BODY_MAX / 4
            {
                for leaf in &leaves[hashed..count] {
                    self.tree.push(leaf);
                }
                hashed = count;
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
            let next = Stretch { first: self.size, before: self.tree.clone(), bundle };
            self.closed.push_back((Arc::new(std::mem::replace(&mut self.open, next)), after));
        }
    }

    pub(super) fn first(&self) -> u64 {
        self.closed.front().map_or(self.open.first, |(oldest, _)| oldest.first)
    }

    pub(super) fn with(&self, leaf: u64) -> Option<Stretch> {
        let all = self.closed.iter().map(|(stretch, _)| &**stretch).chain([&self.open]);
        all.rev().find(|stretch| stretch.first <= leaf).filter(|_| leaf < self.size).cloned()
    }
}
