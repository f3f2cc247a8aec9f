//! A small index for each audit log segment, which lets searches skip segments. A complete
//! segment's index is stored in a sidecar file.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use merkle_log::{AuditActor, LeafHeader, LeafOf, Outcome};
use raft_store::{AuditFiles, LeafBatch, LeafError};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct SegmentSummary {
    leaves: Range<u64>,
    /// The timestamps of the segment's first and last leaf.
    pub(crate) times: (u64, u64),
    /// The time that the segment spans in milliseconds, counting at most one second between
    /// consecutive leaves.
    pub(crate) length: u64,
    /// Hashes of the keys, principals, actions and outcomes that occur in the segment.
    words: BTreeSet<u32>,
    /// The indexes of earlier audit leaves whose response this segment reports as lost.
    pub(crate) renounced: Vec<u64>,
}

impl SegmentSummary {
    /// Loads or builds the summary of the segment that contains `leaf`. `newest` caches the summary
    /// of the segment that is still growing.
    pub(crate) fn load(
        files: &AuditFiles,
        leaf: u64,
        newest: &Mutex<Self>,
    ) -> Result<Self, LeafError> {
        let (segment, kept) = (files.segment_of(leaf), files.retained_range());
        if let Some(summary) =
            files.sidecar(segment.start).and_then(|bytes| trust::decode(&bytes).ok())
        {
            return Ok(summary);
        }
        let first = segment.start.max(kept.start).min(leaf);
        let mut summary = Self { leaves: first..first, ..Self::default() };
        let lock = || newest.lock().unwrap_or_else(PoisonError::into_inner);
        if segment.end <= kept.end {
            if let Some(partial) = Some(lock()).filter(|it| it.leaves.start == first) {
                summary.clone_from(&partial);
            }
            summary.read(files, segment.end)?;
            // Ignore write errors, because a missing sidecar file is rebuilt on demand.
            drop(files.write_sidecar(segment.start, &trust::encode(&summary)));
            return Ok(summary);
        }
        let mut newest = lock();
        if newest.leaves.start != first {
            *newest = summary;
        }
        newest.read(files, kept.end)?;
        Ok(newest.clone())
    }

    fn read(&mut self, files: &AuditFiles, end: u64) -> Result<(), LeafError> {
        for stretch in files.batches(self.leaves.end..end) {
            self.add(&stretch?)?;
        }
        Ok(())
    }

    fn add(&mut self, stretch: &LeafBatch) -> Result<(), LeafError> {
        // The encoded principal, action and keys of the last successful cryptographic operation
        // that was parsed.
        let mut topic = None;
        for (index, bytes) in stretch.leaves() {
            let (stamp, rest) =
                LeafHeader::split(bytes).map_err(|_| LeafError::HashMismatch(index))?;
            let is_released = stamp.outcome == Outcome::Released;
            // Fast path: skip parsing a leaf that repeats the previous principal, action and keys.
            // A first attempt cannot report a lost response, so it adds nothing to the index.
            if !(is_released && stamp.attempt == 1 && topic.is_some_and(|it| rest.starts_with(it)))
            {
                let leaf = LeafOf::parse(bytes).map_err(|_| LeafError::HashMismatch(index))?;
                self.index_leaf(&leaf);
                if is_released {
                    topic = rest.get(..leaf.topic_length());
                }
            }
            let at = stamp.at;
            let (first, last) = if self.leaves.is_empty() { (at, at) } else { self.times };
            self.length += LeafHeader::capped_elapsed(last, at);
            (self.times, self.leaves.end) = ((first, at), index + 1);
        }
        Ok(())
    }

    fn index_leaf(&mut self, leaf: &LeafOf<&str>) {
        self.renounced.extend(leaf.undelivered_leaves());
        let principal = if let AuditActor::Token(id) = leaf.who {
            hash_id("token:", id)
        } else {
            hash(&leaf.who.to_string())
        };
        self.words.extend([principal, hash(leaf.action), hash(leaf.stamp.outcome.as_str())]);
        for key in &leaf.keys {
            self.words.extend(key.id.map(|id| hash_id("", id)).into_iter().chain([hash(key.name)]));
        }
    }

    pub(crate) fn may_contain(&self, word: &str) -> bool {
        self.words.contains(&hash(word))
    }
}

/// FNV-1a. A collision only causes a segment to be scanned unnecessarily.
fn hash(word: &str) -> u32 {
    word.bytes().fold(0x811c_9dc5, mix)
}

/// Hashes `prefix` followed by the id in hexadecimal, which is how a search query writes it.
fn hash_id(prefix: &str, id: [u8; 16]) -> u32 {
    let mut digits = [0; 32];
    hex::encode_to_slice(id, &mut digits).expect("there are two digits for each byte");
    digits.into_iter().fold(hash(prefix), mix)
}

fn mix(hash: u32, byte: u8) -> u32 {
    (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
}

#[cfg(test)]
mod tests {
    use merkle_log::{Frontier, KeyUse, Leaf};

    use super::*;

    #[test]
    fn a_leaf_that_differs_from_its_predecessor_is_indexed() {
        let key = |name: &str| KeyUse { name: name.into(), ..KeyUse::default() };
        let usual = Leaf {
            stamp: LeafHeader { attempt: 1, outcome: Outcome::Released, ..LeafHeader::default() },
            action: "encrypt".into(),
            keys: vec![key("a")],
            ..Leaf::default()
        };
        let stamped = |attempt, outcome| Leaf {
            stamp: LeafHeader { attempt, outcome, ..usual.stamp },
            ..usual.clone()
        };
        let summary = |other: &Leaf| {
            let mut stretch =
                LeafBatch { first: 0, before: Frontier::default(), bundle: Vec::new() };
            for leaf in [&usual, &usual, other] {
                leaf.clone().push_to(&mut stretch.bundle);
            }
            let mut summary = SegmentSummary::default();
            summary.add(&stretch).unwrap();
            assert_eq!(summary.leaves, 0..3);
            summary
        };
        for (other, word) in [
            (Leaf { action: "decrypt".into(), ..usual.clone() }, "decrypt"),
            (Leaf { who: AuditActor::Named("machine:m".into()), ..usual.clone() }, "machine:m"),
            (Leaf { keys: vec![key("b")], ..usual.clone() }, "b"),
            (Leaf { keys: vec![key("a"), key("c")], ..usual.clone() }, "c"),
            (stamped(1, Outcome::Superseded), "superseded"),
        ] {
            assert!(
                summary(&other).may_contain(word) && !summary(&usual).may_contain(word),
                "{word}"
            );
        }
        assert_eq!(
            summary(&Leaf { again: Some(1), ..stamped(2, Outcome::Released) }).renounced,
            [1]
        );
    }
}
