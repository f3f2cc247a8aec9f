//! Neighbouring leaves of one segment, with what is needed to verify them.

use std::ops::Range;

use merkle_log::{Frontier, bundle};
use serde::{Deserialize, Serialize};

/// Whoever trusts the root of the segment's tree behind these leaves can verify them, and then trusts the
/// tree before them. So leaves are copied from the newest to the oldest.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Stretch {
    pub first: u64,
    /// The tree of the leaves of the segment before `first`.
    pub before: Frontier,
    pub bundle: Vec<u8>,
}

impl Stretch {
    /// With their indexes.
    pub fn leaves(&self) -> impl Iterator<Item = (u64, &[u8])> {
        (self.first..u64::MAX).zip(bundle::leaves(&self.bundle))
    }

    pub fn end(&self) -> u64 {
        self.first + self.leaves().count() as u64
    }

    /// Those of its leaves that are in the range.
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

    pub fn tree_before(&self, end: u64) -> Frontier {
        let mut tree = self.before.clone();
        self.leaves().take_while(|(index, _)| *index < end).for_each(|(_, leaf)| tree.push(leaf));
        tree
    }
}
