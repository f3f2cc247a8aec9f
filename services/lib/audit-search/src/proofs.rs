//! Computes Merkle proofs and tiles from the audit leaves and the subtree hashes in the replicated
//! state.

use std::ops::Range;

use merkle_log::{Hash, Tile, leaf_hash, proof};
use raft_store::{AuditFiles, LeafError};

/// Returns the root hash of each range of leaves.
pub fn hashes(files: &AuditFiles, path: Vec<Range<u64>>) -> Result<Vec<Hash>, LeafError> {
    path.into_iter()
        .map(|leaves| proof::root_of(leaves, |subtree| files.hash_of(subtree)))
        .collect()
}

/// Returns the contents of a tile (c2sp.org/tlog-tiles).
pub fn tile(files: &AuditFiles, tile: Tile) -> Result<Vec<u8>, LeafError> {
    let batches = files.batches(tile.leaves());
    let parts: Result<Vec<Vec<u8>>, LeafError> = match tile.level {
        None => batches.map(|batch| Ok(batch?.bundle)).collect(),
        Some(0) => batches
            .map(|batch| Ok(batch?.leaves().flat_map(|(_, leaf)| leaf_hash(leaf)).collect()))
            .collect(),
        Some(_) => tile.subtrees().map(|subtree| Ok(files.hash_of(subtree)?.to_vec())).collect(),
    };
    Ok(parts?.concat())
}
