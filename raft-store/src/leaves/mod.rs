//! The leaves of the audit log on this node's disk. Here they are bytes and hashes: nothing is decoded.
//!
//! ```text
//! audit/  <first leaf, 16 hex>.leaves   a whole segment
//!         <first leaf, 16 hex>.piece    the newest segment, or one with holes
//!         <first leaf, 16 hex>.idx      what a search knows of a segment; made again when it is missing
//! ```
//!
//! The files are lazily durable, like the state, and are synced before it: audit files >= state >= purged
//! log. A start cuts them to the size that the state names, and the log tells the rest again.
//!
//! Merkle hashes are the checksums, and the state has those that they must lead to. What does not verify is
//! a hole: it is never served, stops nothing, and is filled from another member.

mod frame;
mod segment;
mod segments;
mod store;
mod stretch;
mod tail;
#[cfg(test)]
mod tests;

pub(crate) use segments::Surplus;
pub use store::Unheld;
pub(crate) use store::{LeafStore, is_full, root_in};
pub use stretch::Stretch;
