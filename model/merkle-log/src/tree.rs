//! The Merkle tree of RFC 6962, section 2.1.

use std::ops::Range;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The SHA-256 hash of a Merkle tree node.
pub type Hash = [u8; 32];

/// Hashes a leaf as in RFC 6962: SHA-256 of a zero byte followed by the leaf.
pub fn leaf_hash(leaf: &[u8]) -> Hash {
    sha256(&[&[0], leaf].concat())
}

pub(crate) fn node_hash(left: &Hash, right: &Hash) -> Hash {
    let mut node = [1; 65];
    node[1..33].copy_from_slice(left);
    node[33..].copy_from_slice(right);
    sha256(&node)
}

/// Uses AWS-LC, which also has vectorized code for processors without SHA instructions.
fn sha256(bytes: &[u8]) -> Hash {
    digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Combines the hashes of adjacent, equally sized subtrees into their root. Returns `None` unless
/// their number is a power of two.
pub fn root_over(hashes: &[Hash]) -> Option<Hash> {
    match hashes.split_at(hashes.len() / 2) {
        ([], only) => only.first().copied(),
        (left, right) if left.len() == right.len() => {
            Some(node_hash(&root_over(left)?, &root_over(right)?))
        }
        _ => None,
    }
}

/// The `index`th complete subtree of 2^`level` leaves.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Subtree {
    pub level: u32,
    pub index: u64,
}

impl Subtree {
    pub fn leaves(self) -> Range<u64> {
        self.index << self.level..(self.index + 1) << self.level
    }

    /// The fewest subtrees that make up these leaves, from left to right.
    pub fn covering(Range { mut start, end }: Range<u64>) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let level = end.checked_sub(start)?.checked_ilog2()?.min(start.trailing_zeros());
            let index = start >> level;
            start += 1 << level;
            Some(Self { level, index })
        })
    }
}

/// The right edge of a tree: all that is needed to append to it, and to compute its root.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(try_from = "(u64, Vec<Hash>)")]
pub struct Frontier {
    size: u64,
    /// The root hashes of the complete subtrees, largest first: one for each set bit of `size`.
    hashes: Vec<Hash>,
}

impl Frontier {
    /// Creates a Merkle tree frontier. Returns `None` unless there is one hash for each set bit of
    /// `size`.
    pub fn new(size: u64, hashes: Vec<Hash>) -> Option<Self> {
        (size < 1 << 63 && hashes.len() == size.count_ones() as usize)
            .then_some(Self { size, hashes })
    }

    pub fn size(&self) -> u64 {
        self.size
    }

    pub fn hashes(&self) -> &[Hash] {
        &self.hashes
    }

    /// Appends a leaf to the Merkle tree.
    pub fn push(&mut self, leaf: &[u8]) {
        self.push_with_callback(leaf, |_, _| {});
    }

    /// Appends a leaf and calls `completed` for each subtree that it completes, starting with the
    /// leaf itself.
    pub fn push_with_callback(&mut self, leaf: &[u8], mut completed: impl FnMut(Subtree, &Hash)) {
        let mut hash = leaf_hash(leaf);
        completed(Subtree { level: 0, index: self.size }, &hash);
        for level in 1..=self.size.trailing_ones() {
            hash = node_hash(&self.hashes.pop().expect("each set bit has a hash"), &hash);
            completed(Subtree { level, index: self.size >> level }, &hash);
        }
        self.hashes.push(hash);
        self.size += 1;
    }

    /// Computes the root hash of the Merkle tree.
    pub fn root(&self) -> Hash {
        fold(&self.hashes)
    }

    /// Splits the Merkle tree's leaves into blocks of 2^`level`, and returns the frontier (the
    /// right-edge hashes) of the incomplete last block alone.
    #[must_use]
    pub fn below(&self, level: u32) -> Self {
        let above = (self.size >> level).count_ones() as usize;
        Self { size: self.size % (1 << level), hashes: self.hashes[above..].to_vec() }
    }

    /// Returns the frontier (the right-edge hashes) that the Merkle tree had when its size was last
    /// a multiple of 2^`level`.
    #[must_use]
    pub fn truncate_to_level(mut self, level: u32) -> Self {
        self.size = self.size >> level << level;
        self.hashes.truncate(self.size.count_ones() as usize);
        self
    }

    /// Returns the root hash of `subtree` if it is one of the complete subtrees on the Merkle
    /// tree's right edge, which are the only ones that this struct stores.
    pub fn hash_of(&self, subtree: Subtree) -> Option<Hash> {
        Subtree::covering(0..self.size).position(|it| it == subtree).map(|at| self.hashes[at])
    }
}

impl TryFrom<(u64, Vec<Hash>)> for Frontier {
    type Error = &'static str;

    fn try_from((size, hashes): (u64, Vec<Hash>)) -> Result<Self, Self::Error> {
        Self::new(size, hashes).ok_or("the hashes do not fit the size")
    }
}

/// Combines the hashes of adjacent subtrees, in order of decreasing size, into their root.
pub(crate) fn fold(hashes: &[Hash]) -> Hash {
    let root = hashes.iter().rev().copied().reduce(|right, left| node_hash(&left, &right));
    root.unwrap_or_else(|| sha256(&[]))
}
