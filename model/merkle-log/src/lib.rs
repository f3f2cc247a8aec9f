//! The audit log as data: leaves, the Merkle tree over them (RFC 6962), proofs, checkpoints and tiles
//! (c2sp.org/tlog-tiles). `docs/reference/audit-format.md` publishes all of it.
//!
//! Deliberately absent: I/O, signatures, and the types of the state. A published format must not change
//! because one of those does.

#![forbid(unsafe_code)]

pub mod bundle;
mod checkpoint;
mod leaf;
pub mod proof;
#[cfg(test)]
mod tests;
mod tile;
mod tree;

pub use checkpoint::{Checkpoint, is_name};
pub use leaf::{
    Anchor, KeyUse, KeyUseOf, Leaf, LeafOf, NoLeaf, Outcome, ROLES, Stamp, Tag, Text, Who,
};
pub use tile::Tile;
pub use tree::{Frontier, Hash, Subtree, leaf_hash, root_over};
