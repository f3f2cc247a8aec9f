//! Shared building blocks for stored data: files, encoding, digests and corruption checks.

pub(crate) mod codec;
pub(crate) mod completion;
pub(crate) mod corruption;
pub(crate) mod digest;
pub(crate) mod files;
pub(crate) mod index_file;
pub(crate) mod marker;
pub(crate) mod raft_format;
pub(crate) mod scrub;
pub(crate) mod state_meta;
