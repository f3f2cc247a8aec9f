//! Decides from a listing which files the audit archive lacks, and which are superseded. Performs no
//! I/O.

use std::collections::BTreeSet;
use std::ops::Range;

use super::name::{AuditArchive, Kind};

/// Up to this many files that continue the archive are written oldest first.
const IN_ORDER_MAX: usize = 16;
/// A folder keeps this many parts that a larger part has superseded.
const SUPERSEDED_PARTS_MAX: usize = 100;

/// What a node knows when it plans its writes.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    pub(super) files: &'a BTreeSet<AuditArchive>,
    pub(super) recipients: u32,
    /// A node relies only on the parts of its current series. It thus writes the newest segment
    /// anew after a start and once a week, before a lifecycle rule deletes the earlier parts.
    pub(super) series: u64,
    /// Set on a node that is stopping, which has no time for that.
    pub(super) relies_on_any_series: bool,
}

impl Plan<'_> {
    /// Returns the files to write, in order. `holes` are the leaves that this node lacks.
    pub(super) fn missing(
        &self,
        leaves: Range<u64>,
        holes: &[Range<u64>],
        segment_leaves: u64,
    ) -> Vec<AuditArchive> {
        let is_mixed = self.is_mixed();
        let reliable = self.reliable();
        let mut missing = Vec::new();
        for segment in (leaves.start / segment_leaves..leaves.end.div_ceil(segment_leaves)).rev() {
            let first = segment * segment_leaves;
            let end = first + segment_leaves;
            let wanted = first.max(leaves.start)..end.min(leaves.end);
            let start = reliable.partition_point(|file| file.end <= first);
            let stored = reliable[start..].iter().take_while(|file| file.end <= end);
            if stored.clone().any(|file| !file.is_part()) {
                continue;
            }
            // The newest segment is stored in parts even when it is full, because only a part has a
            // checkpoint.
            if end < leaves.end && subtract(&wanted, holes.to_vec()) == [wanted.clone()] {
                let kind = Kind::Segment { recipients: is_mixed.then_some(self.recipients) };
                missing.push(AuditArchive { end, first, kind });
                continue;
            }
            let skipped = stored.map(|file| file.leaves()).chain(holes.iter().cloned()).collect();
            let kind = Kind::Part { recipients: self.recipients, series: self.series };
            let runs = subtract(&wanted, skipped).into_iter().rev();
            missing.extend(runs.map(|run| AuditArchive { end: run.end, first: run.start, kind }));
        }
        // An interrupted round must not leave a gap just before the newest records. A long backlog
        // is written newest first, because those records matter most.
        let archived = reliable.last().map_or(0, |file| file.end);
        let continuing = missing.iter().take_while(|file| file.end > archived).count();
        if continuing <= IN_ORDER_MAX {
            missing[..continuing].reverse();
        }
        missing
    }

    /// Returns the parts that a folder can drop, because a larger file has all their records. Two
    /// nodes thus never delete each other's last copy.
    pub(super) fn superseded(&self) -> Vec<AuditArchive> {
        let reliable = self.reliable();
        let own = self.files.iter().filter(|file| {
            matches!(file.kind, Kind::Part { recipients, .. } if recipients == self.recipients)
        });
        let segments: Vec<_> = reliable.iter().filter(|file| !file.is_part()).collect();
        let (mut superseded, mut others): (Vec<_>, Vec<_>) = own.copied().partition(|part| {
            let next = segments.get(segments.partition_point(|file| file.end < part.end));
            next.is_some_and(|segment| segment.first <= part.first)
        });
        others.retain(|part| {
            let next = reliable.get(reliable.partition_point(|file| file.end <= part.end));
            next.is_some_and(|larger| larger.first <= part.first)
        });
        if others.len() > SUPERSEDED_PARTS_MAX {
            superseded.extend(others);
        }
        superseded
    }

    /// Whether some files may be for other recipients. A node cannot read a file to find out, so the
    /// segments whose names have no recipients then do not count.
    fn is_mixed(&self) -> bool {
        self.files.iter().any(|file| match file.kind {
            Kind::UnboundedPart => true,
            Kind::Part { recipients, .. } | Kind::Segment { recipients: Some(recipients) } => {
                recipients != self.recipients
            }
            Kind::Segment { recipients: None } => false,
        })
    }

    /// Returns the files that count as archived, ordered by their end.
    fn reliable(&self) -> Vec<AuditArchive> {
        let is_mixed = self.is_mixed();
        let counts = |file: &AuditArchive| match file.kind {
            Kind::UnboundedPart => false,
            Kind::Part { recipients, series } => {
                recipients == self.recipients
                    && (series == self.series || self.relies_on_any_series)
            }
            Kind::Segment { recipients } => {
                recipients.map_or(!is_mixed, |recipients| recipients == self.recipients)
            }
        };
        self.files.iter().copied().filter(counts).collect()
    }
}

/// Returns the parts of `range` that are in none of the ranges `removed`, in ascending order.
pub fn subtract(range: &Range<u64>, mut removed: Vec<Range<u64>>) -> Vec<Range<u64>> {
    removed.sort_by_key(|other| other.start);
    let mut rest = Vec::new();
    let mut start = range.start;
    for other in removed {
        rest.push(start..other.start.min(range.end));
        start = start.max(other.end);
    }
    rest.push(start..range.end);
    rest.retain(|part| !part.is_empty());
    rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(leaves: Range<u64>, recipients: u32, series: u64) -> AuditArchive {
        AuditArchive {
            end: leaves.end,
            first: leaves.start,
            kind: Kind::Part { recipients, series },
        }
    }

    fn segment(first: u64, recipients: Option<u32>) -> AuditArchive {
        AuditArchive { end: first + 10, first, kind: Kind::Segment { recipients } }
    }

    #[test]
    fn only_what_the_archive_lacks_is_written_and_under_a_new_name() {
        let own = |leaves| part(leaves, 1, 1);
        let first = segment(0, None);
        let old = AuditArchive { kind: Kind::UnboundedPart, ..segment(10, None) };
        let again = vec![segment(0, Some(1)), own(10..15)];
        for (files, end, hole, expected) in [
            (vec![], 15, 0..0, vec![first, own(10..15)]),
            (vec![], 10, 0..0, vec![own(0..10)]),
            (vec![first, own(10..15)], 15, 0..0, vec![]),
            (vec![first, own(10..12), own(13..14)], 15, 0..0, vec![own(14..15), own(12..13)]),
            (vec![own(0..8)], 12, 0..0, vec![first, own(10..12)]),
            (vec![first, part(10..15, 1, 2)], 15, 0..0, vec![own(10..15)]),
            (vec![first, part(10..15, 2, 1)], 15, 0..0, again.clone()),
            (vec![first, old], 15, 0..0, again),
            (vec![own(10..15)], 15, 3..6, vec![own(6..10), own(0..3)]),
        ] {
            let files = BTreeSet::from_iter(files);
            let plan =
                Plan { files: &files, recipients: 1, series: 1, relies_on_any_series: false };
            assert_eq!(plan.missing(0..end, &[hole], 10), expected, "{files:?}");
            for file in files.iter().chain(&expected) {
                assert_eq!(AuditArchive::parse(&file.to_string(), 10), Some(*file));
            }
        }
    }

    #[test]
    fn only_parts_with_a_larger_copy_are_deleted() {
        let kept = [segment(0, None), part(10..14, 1, 1), part(10..14, 1, 2), part(10..12, 1, 2)];
        let files = kept.into_iter().chain([part(0..10, 1, 2)]).collect();
        let plan = Plan { files: &files, recipients: 1, series: 1, relies_on_any_series: false };
        assert_eq!(plan.superseded(), [part(0..10, 1, 2)]);
        let files =
            kept.into_iter().chain((3..103).map(|series| part(10..13, 1, series))).collect();
        assert_eq!(Plan { files: &files, ..plan }.superseded().len(), 101);
    }
}
