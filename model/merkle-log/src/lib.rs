//! The audit log's data structures: leaves, their Merkle tree (RFC 6962), proofs, checkpoints and
//! tiles (c2sp.org/tlog-tiles). `docs/reference/audit-format.md` specifies the formats.
//!
//! This crate has no I/O or signature code and does not use the state machine's types, so changes
//! to those cannot alter the published formats.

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
    AuditActor, DEPENDENCIES_MAX, KeyUse, KeyUseOf, Leaf, LeafDecodeError, LeafDependency,
    LeafHeader, LeafOf, LeafText, NAMED_KEYS_MAX, Outcome, ROLES, Tag,
};
pub use tile::Tile;
pub use tree::{Frontier, Hash, Subtree, leaf_hash, root_over};
