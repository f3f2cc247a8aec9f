//! The frames of one segment that are believed: which leaves they cover, and whether they fit together.

use std::collections::BTreeMap;
use std::ops::Range;

use merkle_log::Hash;

use super::frame::Frame;

/// Ordered by their ends. They may overlap: leaves are written again after a crash.
#[derive(Debug, Default)]
pub(super) struct Frames(pub(super) Vec<Frame>);

impl Frames {
    pub(super) fn add(&mut self, frame: Frame) {
        self.0.insert(self.0.partition_point(|other| other.end <= frame.end), frame);
    }

    pub(super) fn with(&self, leaf: u64) -> Option<Frame> {
        let later = &self.0[self.0.partition_point(|frame| frame.end <= leaf)..];
        later.iter().find(|frame| frame.first <= leaf).copied()
    }

    /// Drops the frames of another history: those that do not lead to the trusted root at this size, or to
    /// the frame that follows them. A frame before a hole stands on its own hashes until the hole is filled.
    pub(super) fn link(&mut self, trusted: Option<(u64, Hash)>) {
        let (mut roots, mut has_forked) = (BTreeMap::from_iter(trusted), false);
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

    /// The parts of the range that no frame covers, in order.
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
