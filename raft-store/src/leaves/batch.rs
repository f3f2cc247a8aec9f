//! A batch of consecutive audit leaves, with the Merkle hashes needed to verify them.

use std::ops::Range;

use merkle_log::{Frontier, bundle};
use serde::{Deserialize, Serialize};

/// Consecutive leaves from one segment of the audit log.
///
/// Given a trusted Merkle root for the end of a batch, a reader can verify its leaves and derive
/// the root for the end of the previous batch. Batches are therefore copied from newest to oldest.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct LeafBatch {
    pub first: u64,
    /// The Merkle frontier (the roots of the complete subtrees) of all earlier leaves in the same
    /// audit log segment.
    pub before: Frontier,
    pub bundle: Vec<u8>,
}

impl LeafBatch {
    /// Iterates over the leaves and their indexes in the audit log.
    pub fn leaves(&self) -> impl Iterator<Item = (u64, &[u8])> {
        (self.first..u64::MAX).zip(bundle::leaves(&self.bundle))
    }

    /// Returns the audit log index that follows the last leaf (audit log entry) in this batch.
    pub fn end(&self) -> u64 {
        self.first + self.leaves().count() as u64
    }

    /// Trims the batch to the leaves (audit log entries) whose indexes are in `range`.
    #[must_use]
    pub fn within(self, range: &Range<u64>) -> Self {
        if range.start <= self.first && self.end() <= range.end {
            return self;
        }
        let mut part = Vec::new();
        for (_, leaf) in self.leaves().filter(|(index, _)| range.contains(index)) {
            bundle::push(&mut part, leaf);
        }
        Self {
            first: range.start.clamp(self.first, self.end()),
            before: self.tree_before(range.start),
            bundle: part,
        }
    }

    /// Returns the Merkle frontier (the roots of the complete subtrees) of this audit log segment's
    /// leaves with an index below `end`.
    pub fn tree_before(&self, end: u64) -> Frontier {
        let mut tree = self.before.clone();
        self.leaves().take_while(|(index, _)| *index < end).for_each(|(_, leaf)| tree.push(leaf));
        tree
    }
}
