//! Snapshots: the state at one index, in a file that can be verified without any other file.

mod chunk;
mod directory;
mod format;

pub(crate) use chunk::{CHUNK_RECORDS, ChunkLocation, encode_chunk, records};
pub(crate) use directory::{QuarantineOutcome, RaftSnapshot, SnapshotDirectory, SnapshotFile};
pub(crate) use format::{
    SnapshotIndex, SnapshotReader, SnapshotWriter, processing_time_max, read_chunk, size_estimate,
};
