//! The names of the files in the audit archive.
//!
//! ```text
//! audit-<first>.age                                     a complete segment
//! audit-<first>-<recipients>.age                        the same, after a change of recipients
//! audit-part-<end>-<first>-<recipients>-<series>.age    a part of a segment
//! audit-<first>.part.age                                the start of a segment, from release 0.5 or earlier
//! ```
//!
//! Parts have a prefix of their own for a lifecycle rule. They sort last and by their end, so that a
//! node can list only the newest ones.

use std::fmt;
use std::ops::Range;

use model_types::ClusterId;

/// The name of a file in the audit archive. It is not authenticated.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct AuditArchive {
    /// The index after the last leaf that the file can have.
    pub end: u64,
    /// The index of the first leaf that the file can have.
    pub first: u64,
    pub(super) kind: Kind,
}

/// `recipients` is the start of their hash. A `series` is the parts that one process writes in a week.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Kind {
    UnboundedPart,
    Part { recipients: u32, series: u64 },
    Segment { recipients: Option<u32> },
}

impl AuditArchive {
    /// Returns a cluster's archive folder. Each cluster has its own, because after a restore the
    /// old and new clusters may have different audit leaves at the same index.
    pub fn folder(cluster: ClusterId) -> String {
        format!("audit-{cluster}")
    }

    /// Returns a text that sorts just before the names of the parts that reach `end`.
    pub fn parts_reaching(end: u64) -> String {
        format!("audit-part-{end:020}")
    }

    /// Parses a name in the archive of a log with `segment_leaves` leaves in a segment. Returns
    /// `None` for any other file.
    pub fn parse(name: &str, segment_leaves: u64) -> Option<Self> {
        let stem = name.strip_prefix("audit-")?.strip_suffix(".age")?;
        let tag = |text| u32::from_str_radix(text, 16).ok();
        let segment = |first: &str, kind| {
            let first: u64 = first.parse().ok()?;
            Some(Self { first, end: first.checked_add(segment_leaves)?, kind })
        };
        let parsed = match stem.split('-').collect::<Vec<_>>()[..] {
            ["part", end, first, recipients, series] => {
                let series = u64::from_str_radix(series, 16).ok()?;
                let kind = Kind::Part { recipients: tag(recipients)?, series };
                Self { end: end.parse().ok()?, first: first.parse().ok()?, kind }
            }
            [first, recipients] => segment(first, Kind::Segment { recipients: tag(recipients) })?,
            [first] => match first.strip_suffix(".part") {
                Some(first) => segment(first, Kind::UnboundedPart)?,
                None => segment(first, Kind::Segment { recipients: None })?,
            },
            _ => return None,
        };
        let last = parsed.leaves().next_back()?;
        let is_in_one_segment = parsed.first / segment_leaves == last / segment_leaves;
        (is_in_one_segment && parsed.to_string() == name).then_some(parsed)
    }

    pub fn leaves(self) -> Range<u64> {
        self.first..self.end
    }

    /// Whether the file can have a checkpoint.
    pub fn is_part(self) -> bool {
        matches!(self.kind, Kind::Part { .. })
    }
}

impl fmt::Display for AuditArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.first;
        match self.kind {
            Kind::UnboundedPart => write!(f, "audit-{first:020}.part.age"),
            Kind::Part { recipients, series } => {
                let prefix = Self::parts_reaching(self.end);
                write!(f, "{prefix}-{first:020}-{recipients:08x}-{series:016x}.age")
            }
            Kind::Segment { recipients: None } => write!(f, "audit-{first:020}.age"),
            Kind::Segment { recipients: Some(recipients) } => {
                write!(f, "audit-{first:020}-{recipients:08x}.age")
            }
        }
    }
}
