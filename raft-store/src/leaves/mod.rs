//! Stores the leaves of the audit log on disk, as opaque bytes with their Merkle hashes.
//!
//! ```text
//! audit/  <first leaf, 16 hex>.leaves   a complete segment
//!         <first leaf, 16 hex>.piece    the newest segment, or one with holes
//!         <first leaf, 16 hex>.idx      the segment's search index, rebuilt if missing
//! ```
//!
//! Like the state, the files are synced lazily, but always first: audit files >= state >= purged
//! log. At startup they are truncated to the size recorded in the state, and replaying the Raft log
//! regenerates the rest.
//!
//! The Merkle hashes serve as checksums, and the state holds the trusted roots. Leaves that fail
//! verification become a hole. A hole is never served, does not stop the node, and is refilled from
//! another member.

mod batch;
mod frame;
mod segment;
mod segments;
mod store;
mod tail;
#[cfg(test)]
mod tests;

pub use batch::LeafBatch;
pub(crate) use segments::ExtraLeaves;
pub use store::LeafError;
pub(crate) use store::{BUNDLE_BYTES_MAX, LeafStore, is_disk_full, stored_root};
