//! What a search knows of a segment without reading it. That of a complete segment is its sidecar.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use audit::{LeafOf, Stamp, Who};
use raft_store::{AuditFiles, Unheld};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Summary {
    leaves: Range<u64>,
    /// Of its first and its last leaf.
    pub(crate) times: (u64, u64),
    /// Milliseconds as [`Stamp::step`] counts them.
    pub(crate) length: u64,
    /// Hashes of the keys, principals, actions and outcomes in it.
    words: BTreeSet<u32>,
    /// The leaves that its own renounce.
    pub(crate) renounced: Vec<u64>,
}

impl Summary {
    /// Of the segment with this leaf. `newest` keeps that of the segment which still grows.
    pub(crate) fn of(files: &AuditFiles, leaf: u64, newest: &Mutex<Self>) -> Result<Self, Unheld> {
        let (segment, kept) = (files.segment_of(leaf), files.kept());
        if let Some(summary) =
            files.sidecar(segment.start).and_then(|bytes| trust::decode(&bytes).ok())
        {
            return Ok(summary);
        }
        let first = segment.start.max(kept.start).min(leaf);
        let mut summary = Self { leaves: first..first, ..Self::default() };
        let lock = || newest.lock().unwrap_or_else(PoisonError::into_inner);
        if segment.end <= kept.end {
            if let Some(begun) = Some(lock()).filter(|it| it.leaves.start == first) {
                summary.clone_from(&begun);
            }
            summary.read(files, segment.end)?;
            // It is made again.
            drop(files.keep_sidecar(segment.start, &trust::encode(&summary)));
            return Ok(summary);
        }
        let mut newest = lock();
        if newest.leaves.start != first {
            *newest = summary;
        }
        newest.read(files, kept.end)?;
        Ok(newest.clone())
    }

    fn read(&mut self, files: &AuditFiles, end: u64) -> Result<(), Unheld> {
        for stretch in files.stretches(self.leaves.end..end) {
            for (index, bytes) in stretch?.leaves() {
                let leaf = LeafOf::<&str>::parse(bytes).map_err(|_| Unheld::Foreign(index))?;
                let at = leaf.stamp.at;
                let (first, last) = if self.leaves.is_empty() { (at, at) } else { self.times };
                self.length += Stamp::step(last, at);
                (self.times, self.leaves.end) = ((first, at), index + 1);
                self.renounced.extend(leaf.renounces());
                let who = if let Who::Token(id) = leaf.who {
                    hash_of_id("token:", id)
                } else {
                    hash(&leaf.who.to_string())
                };
                self.words.extend([who, hash(leaf.action), hash(leaf.stamp.outcome.as_str())]);
                for key in &leaf.keys {
                    self.words.extend(
                        key.id.map(|id| hash_of_id("", id)).into_iter().chain([hash(key.name)]),
                    );
                }
            }
        }
        Ok(())
    }

    pub(crate) fn may_have(&self, word: &str) -> bool {
        self.words.contains(&hash(word))
    }
}

/// FNV-1a. A collision only has a segment read in vain.
fn hash(word: &str) -> u32 {
    word.bytes().fold(0x811c_9dc5, mix)
}

/// That of the id as a search spells it.
fn hash_of_id(prefix: &str, id: [u8; 16]) -> u32 {
    let mut digits = [0; 32];
    hex::encode_to_slice(id, &mut digits).expect("there are two digits for each byte");
    digits.into_iter().fold(hash(prefix), mix)
}

fn mix(hash: u32, byte: u8) -> u32 {
    (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
}
