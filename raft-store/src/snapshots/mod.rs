//! Snapshots: the state at one index, in a file that can be verified without any other file.

mod directory;
mod format;

pub(crate) use directory::{QuarantineOutcome, RaftSnapshot, SnapshotDirectory, SnapshotFile};
pub(crate) use format::{
    CHUNK_RECORDS, Chunk, ChunkLocation, SnapshotOrigin, SnapshotReader, SnapshotWriter,
    read_chunk, records, size_estimate,
};
