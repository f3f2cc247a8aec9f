//! Verifies the audit log exports in the working directory with independent code: the third-party
//! crates `tlog_tiles` and `signed_note`.

use std::fs;

use base64::prelude::*;
use serde_json::Value;
use signed_note::{Note, StandardVerifier, VerifierList};
use tlog_tiles::{
    Checkpoint, Error, Hash, Tile, TileHashReader, TileReader, check_record, check_tree,
    prove_record, record_hash, tree_hash,
};

struct Folder;

impl TileReader for Folder {
    fn height(&self) -> u8 {
        8
    }

    /// Reads Merkle tree tiles from an exported audit log. The paths that `tlog_tiles` asks for
    /// include the tile height, as in the Go checksum database. Ours do not, so that path component
    /// is removed.
    fn read_tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<u8>>, Error> {
        Ok(tiles
            .iter()
            .map(|tile| fs::read(tile.path().replace("tile/8/", "tiles/tile/")).unwrap())
            .collect())
    }

    fn save_tiles(&self, _: &[Tile], _: &[Vec<u8>]) {}
}

fn main() {
    let read = |name| fs::read_to_string(name).unwrap();
    let lines = |name| read(name).lines().map(|line| line.parse().unwrap()).collect::<Vec<Value>>();
    let log = lines("log");
    let part = lines("part").remove(0);
    let keys =
        VerifierList::new(vec![Box::new(StandardVerifier::new(text(&log[0]["log_key"])).unwrap())]);
    let verified = |note: &str| {
        let note = Note::from_bytes(note.as_bytes()).unwrap();
        note.verify(&keys).unwrap();
        let checkpoint = Checkpoint::from_bytes(note.text()).unwrap();
        (checkpoint.size(), *checkpoint.hash())
    };
    let leaves: Vec<_> = log[1..]
        .iter()
        .map(|entry| record_hash(&BASE64_STANDARD.decode(text(&entry["bytes"])).unwrap()))
        .collect();

    let (size, root) = verified(&read("tiles/checkpoint"));
    let tiles = TileHashReader::new(size, root, &Folder);
    let (exported, exported_root) = verified(text(&log[0]["checkpoint"]));
    assert_eq!(
        (exported, exported_root),
        (leaves.len() as u64, tree_hash(exported, &tiles).unwrap())
    );
    // Check an inclusion proof for every leaf of the audit log's Merkle tree, because
    // `TileHashReader` does not authenticate every tile (block of tree hashes) by itself.
    for (index, leaf) in (0..).zip(&leaves) {
        check_record(&prove_record(size, index, &tiles).unwrap(), size, root, index, *leaf)
            .unwrap();
    }

    let proof = read("proof");
    let (path, note) = proof.split_once("\n\n").unwrap();
    let (size, root) = verified(note);
    check_record(&path.lines().skip(2).map(hash).collect(), size, root, 300, leaves[300]).unwrap();

    let (size, root) = verified(text(&part["checkpoint"]));
    let path = part["consistency"].as_array().unwrap().iter().map(text).map(hash).collect();
    check_tree(&path, size, root, 334, tree_hash(334, &tiles).unwrap()).unwrap();
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn hash(text: &str) -> Hash {
    Hash(BASE64_STANDARD.decode(text).unwrap().try_into().unwrap())
}
