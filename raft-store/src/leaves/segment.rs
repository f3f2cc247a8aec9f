//! An in-memory index of the frames in one audit segment: which leaves they cover, and whether
//! their Merkle roots form a chain.

use std::collections::BTreeMap;
use std::ops::Range;

use merkle_log::Hash;

use super::frame::LeafFrame;

/// The headers of the frames (on-disk batches of audit leaves) in one segment file, sorted by last
/// leaf index. Their leaf ranges may overlap, because leaves are written again after a crash.
#[derive(Debug, Default)]
pub(super) struct FrameIndex(pub(super) Vec<LeafFrame>);

impl FrameIndex {
    pub(super) fn add(&mut self, frame: LeafFrame) {
        self.0.insert(self.0.partition_point(|other| other.end <= frame.end), frame);
    }

    pub(super) fn containing(&self, leaf: u64) -> Option<LeafFrame> {
        let later = &self.0[self.0.partition_point(|frame| frame.end <= leaf)..];
        later.iter().find(|frame| frame.first <= leaf).copied()
    }

    /// Drops frames (on-disk batches of audit leaves) that break the hash chain. The Merkle root at
    /// a frame's end must equal the `trusted` root or the root at the start of the next frame. A
    /// frame followed by missing leaves cannot be checked, and is kept unless a newer frame was
    /// dropped.
    pub(super) fn retain_chained(&mut self, trusted: Option<(u64, Hash)>) {
        let mut roots = BTreeMap::from_iter(trusted);
        let mut has_forked = false;
        self.0.reverse();
        self.0.retain(|frame| {
            let fits = roots.get(&frame.end).map_or(!has_forked, |root| *root == frame.after);
            if fits {
                roots.entry(frame.first).or_insert(frame.before);
            }
            has_forked |= !fits;
            fits
        });
        self.0.reverse();
    }

    /// Returns the ranges of audit log indexes that are missing from this segment file, in
    /// ascending order.
    pub(super) fn holes(&self, Range { start, mut end }: Range<u64>) -> Vec<Range<u64>> {
        let mut holes = Vec::new();
        for frame in self.0.iter().rev() {
            holes.push(frame.end.max(start)..end);
            end = end.min(frame.first);
        }
        holes.push(start..end);
        holes.into_iter().rev().filter(|hole| !hole.is_empty()).collect()
    }
}
