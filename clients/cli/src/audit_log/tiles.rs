//! Verifies an audit export in tlog-tiles format: the leaves, and every hash that third-party tools
//! would read.

use std::fs;
use std::path::Path;

use merkle_log::{Hash, Subtree, Tile, bundle, leaf_hash, root_over};

use super::header::{ExportHeader, hashes};
use super::replay::TreeReplay;
use crate::CliError;

pub(super) fn check(
    directory: &Path,
    header: &ExportHeader,
    replay: &mut TreeReplay,
) -> Result<(), CliError> {
    // The upper-level Merkle tiles also contain hashes for the records before the exported range.
    // Check those against the hashes in the export's header.
    let before = Subtree::covering(0..header.from).zip(hashes(&header.before).unwrap_or_default());
    for (subtree, hash) in before.filter(|(subtree, _)| subtree.level >= Tile::HEIGHT) {
        check_upper_tile(directory, header.end, subtree, &hash)?;
    }
    for tile in Tile::covering(None, header.from..header.end) {
        let read = |tile: Tile| {
            fs::read(directory.join(format!("tile/{tile}"))).map_err(|reason| {
                replay.leaf_error(format_args!("is missing: tile/{tile}: {reason}"))
            })
        };
        let hash_tile = Tile { level: Some(0), ..tile };
        let entries = read(tile)?;
        let hashes = read(hash_tile)?;
        let mut leaves = bundle::leaves(&entries);
        let mut hashes = hashes.chunks(32);
        for _ in 0..tile.width {
            let leaf = leaves.next().filter(|leaf| hashes.next() == Some(&leaf_hash(leaf)));
            replay.push(leaf.ok_or_else(|| {
                replay.leaf_error(format_args!(
                    "is altered or removed, or its hash in tile/{hash_tile} is"
                ))
            })?)?;
        }
        if leaves.next().is_some() || !bundle::is_complete(&entries) {
            return Err(replay.leaf_error(format_args!("was added to tile/{tile}")));
        }
        if hashes.next().is_some() {
            return Err(replay.leaf_error(format_args!("was added to tile/{hash_tile}")));
        }
        for (subtree, hash) in std::mem::take(&mut replay.tiled) {
            check_upper_tile(directory, header.end, subtree, &hash)?;
        }
    }
    Ok(())
}

/// Checks that the hashes stored for `subtree` in an upper-level tile (a file of interior Merkle
/// tree nodes) combine to `hash`.
fn check_upper_tile(
    directory: &Path,
    size: u64,
    subtree: Subtree,
    hash: &Hash,
) -> Result<(), CliError> {
    let height = subtree.level % Tile::HEIGHT;
    let leftmost = Subtree { level: subtree.level - height, index: subtree.index << height };
    let (tile, at) = Tile::containing(leftmost, size);
    let fits = |bytes: Vec<u8>| {
        bytes.len() as u64 == 32 * tile.width
            && bytes.as_chunks().0.get(at..at + (1 << height)).and_then(root_over) == Some(*hash)
    };
    if fs::read(directory.join(format!("tile/{tile}"))).is_ok_and(fits) {
        return Ok(());
    }
    let first = subtree.leaves().start;
    Err(CliError::local(format_args!(
        "tile/{tile} is missing, or has another hash for the leaves from {first} on"
    )))
}
