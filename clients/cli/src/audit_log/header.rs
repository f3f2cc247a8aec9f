//! What an export says of itself: the first line of JSON lines, or a file beside the tiles.

use merkle_log::Hash;
use serde::{Deserialize, Serialize};
use wire::{AuditSigners, Bytes64};

pub(super) const BESIDE_TILES: &str = "export.json";

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Header {
    pub(super) origin: String,
    pub(super) log_key: String,
    pub(super) checkpoint: String,
    #[serde(flatten)]
    pub(super) signers: AuditSigners,
    /// The first leaf, and the right edge of the tree before it.
    pub(super) from: u64,
    pub(super) before: Vec<Bytes64>,
    /// The size behind the last leaf, and the proof from there to the checkpoint.
    pub(super) end: u64,
    pub(super) consistency: Vec<Bytes64>,
}

pub(super) fn hashes(encoded: &[Bytes64]) -> Option<Vec<Hash>> {
    encoded.iter().map(|hash| hash.0.as_slice().try_into().ok()).collect()
}
