//! A small index for each audit log segment, which lets searches skip segments. A complete
//! segment's index is stored in a sidecar file.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use merkle_log::{AuditActor, LeafHeader, LeafOf, Outcome};
use raft_store::{AuditFiles, LeafBatch, LeafError};
use serde::{Deserialize, Serialize};
use values::FailedKeys;

/// Marks a summary that also indexes the keys named in a record's details. A summary from release
/// 0.5 or earlier lacks this term, and is rebuilt.
const VERSION_TERM: &str = "summary version 3";

/// The index of one segment.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct SegmentSummary {
    leaves: Range<u64>,
    /// The timestamps of the segment's first and last leaf.
    pub times: (u64, u64),
    /// The time that the segment spans in milliseconds, counting at most one second between
    /// consecutive leaves.
    pub duration_ms: u64,
    /// Hashes of the keys, principals, actions and outcomes that occur in the segment.
    term_hashes: BTreeSet<u32>,
    /// The indexes of earlier audit records for operations whose response never reached the client,
    /// according to records in this segment.
    pub undelivered: Vec<u64>,
}

impl SegmentSummary {
    /// Loads or builds the summary of the segment that contains `leaf`. `newest` caches the summary
    /// of the segment that is still growing.
    pub fn load(files: &AuditFiles, leaf: u64, newest: &Mutex<Self>) -> Result<Self, LeafError> {
        let segment = files.segment_of(leaf);
        let retained = files.retained_range();
        if let Some(summary) =
            files.sidecar(segment.start).and_then(|bytes| trust::decode::<Self>(&bytes).ok())
            && summary.may_contain(VERSION_TERM)
        {
            return Ok(summary);
        }
        let first = segment.start.max(retained.start).min(leaf);
        let mut summary = Self { leaves: first..first, ..Self::default() };
        let lock = || newest.lock().unwrap_or_else(PoisonError::into_inner);
        if segment.end <= retained.end {
            if let Some(partial) = Some(lock()).filter(|it| it.leaves.start == first) {
                summary.clone_from(&partial);
            }
            summary.read(files, segment.end)?;
            // Ignore a failure to save the search index to disk, because a missing index is rebuilt
            // on demand.
            drop(files.write_sidecar(segment.start, &trust::encode(&summary)));
            return Ok(summary);
        }
        let mut newest = lock();
        if newest.leaves.start != first {
            *newest = summary;
        }
        newest.read(files, retained.end)?;
        Ok(newest.clone())
    }

    fn read(&mut self, files: &AuditFiles, end: u64) -> Result<(), LeafError> {
        for batch in files.batches(self.leaves.end..end) {
            self.add(&batch?)?;
        }
        Ok(())
    }

    fn add(&mut self, batch: &LeafBatch) -> Result<(), LeafError> {
        // The encoded principal, action and keys of the last successful cryptographic operation
        // that was parsed.
        let mut topic: Option<&[u8]> = None;
        self.term_hashes.insert(hash(VERSION_TERM));
        for (index, bytes) in batch.leaves() {
            let (header, rest) =
                LeafHeader::split(bytes).map_err(|_| LeafError::HashMismatch(index))?;
            let is_released = header.outcome == Outcome::Released;
            // Fast path: skip parsing a successful operation with the same principal, action and
            // keys as the previous one, because those are already indexed. Retries are always
            // parsed, since they may also note that an earlier response was lost.
            let after_topic = topic.and_then(|topic| rest.strip_prefix(topic));
            if !is_released || header.attempt != 1 || after_topic.is_none_or(may_have_failed_keys) {
                let leaf = LeafOf::parse(bytes).map_err(|_| LeafError::HashMismatch(index))?;
                self.index_leaf(&leaf);
                if is_released {
                    topic = rest.get(..leaf.topic_length());
                }
            }
            let at = header.at;
            let (first, last) = if self.leaves.is_empty() { (at, at) } else { self.times };
            self.duration_ms += LeafHeader::capped_elapsed(last, at);
            (self.times, self.leaves.end) = ((first, at), index + 1);
        }
        Ok(())
    }

    fn index_leaf(&mut self, leaf: &LeafOf<&str>) {
        self.undelivered.extend(leaf.undelivered_leaves());
        let principal = if let AuditActor::Token(id) = leaf.who {
            hash_id("token:", id)
        } else {
            hash(&leaf.who.to_string())
        };
        self.term_hashes.extend([principal, hash(leaf.action), hash(leaf.stamp.outcome.as_str())]);
        self.term_hashes.extend(leaf.keys_in_details().map(hash));
        self.term_hashes.extend(FailedKeys::ids(leaf.details.iter().copied()).map(hash));
        for key in &leaf.keys {
            self.term_hashes
                .extend(key.id.map(|id| hash_id("", id)).into_iter().chain([hash(key.name)]));
        }
    }

    /// Whether a key, principal, action or outcome may occur in the segment.
    pub fn may_contain(&self, term: &str) -> bool {
        self.term_hashes.contains(&hash(term))
    }
}

fn may_have_failed_keys(encoded: &[u8]) -> bool {
    let prefix = FailedKeys::PREFIX.as_bytes();
    encoded.windows(prefix.len()).any(|window| window == prefix)
}

/// FNV-1a. A collision only causes a segment to be scanned unnecessarily.
fn hash(term: &str) -> u32 {
    term.bytes().fold(0x811c_9dc5, mix)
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
        let baseline = Leaf {
            stamp: LeafHeader { attempt: 1, outcome: Outcome::Released, ..LeafHeader::default() },
            action: "encrypt".into(),
            keys: vec![key("a")],
            ..Leaf::default()
        };
        let stamped = |attempt, outcome| Leaf {
            stamp: LeafHeader { attempt, outcome, ..baseline.stamp },
            ..baseline.clone()
        };
        let summary = |other: &Leaf| {
            let mut batch = LeafBatch { first: 0, before: Frontier::default(), bundle: Vec::new() };
            for leaf in [&baseline, &baseline, other] {
                leaf.clone().push_to(&mut batch.bundle);
            }
            let mut summary = SegmentSummary::default();
            summary.add(&batch).unwrap();
            assert_eq!(summary.leaves, 0..3);
            summary
        };
        for (other, term) in [
            (Leaf { action: "decrypt".into(), ..baseline.clone() }, "decrypt"),
            (Leaf { who: AuditActor::Named("machine:m".into()), ..baseline.clone() }, "machine:m"),
            (Leaf { keys: vec![key("b")], ..baseline.clone() }, "b"),
            (Leaf { keys: vec![key("a"), key("c")], ..baseline.clone() }, "c"),
            (
                Leaf {
                    details: vec![("failed_keys_forbidden".into(), "1d,2d:3".into())],
                    ..baseline.clone()
                },
                "2d",
            ),
            (stamped(1, Outcome::Superseded), "superseded"),
            (
                Leaf {
                    details: vec![("scope".into(), "key:shop/cards".into())],
                    ..stamped(1, Outcome::Done)
                },
                "cards",
            ),
        ] {
            assert!(
                summary(&other).may_contain(term) && !summary(&baseline).may_contain(term),
                "{term}"
            );
        }
        assert_eq!(
            summary(&Leaf { again: Some(1), ..stamped(2, Outcome::Released) }).undelivered,
            [1]
        );
    }
}
