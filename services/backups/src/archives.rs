//! Archives audit log segments next to the scheduled backups. A backup itself contains only the
//! audit log's tree head, not its records.
//!
//! A complete segment is written once and never removed. The newest segment is rewritten with each
//! backup.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use backup_store::Destination;
use model_types::ClusterId;
use raft_store::{AuditFiles, DiskSpace, FreeSpace};

/// Disk space that audit archives must leave free, on top of room for two backups, because key
/// backups take priority. Capped at a quarter of the disk.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// Identifies the archive file of one audit log segment.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct AuditArchive {
    /// The index of the segment's first audit leaf.
    pub first: u64,
    pub is_complete: bool,
}

impl AuditArchive {
    /// Returns a cluster's archive folder. Each cluster has its own, because after a restore the
    /// old and new clusters may have different audit leaves at the same index.
    pub fn folder(cluster: ClusterId) -> String {
        format!("audit-{cluster}")
    }

    /// Returns the file name of this archived audit log segment, which ends in `.part.age` if the
    /// segment is incomplete.
    pub fn name(self) -> String {
        format!("audit-{:020}{}.age", self.first, if self.is_complete { "" } else { ".part" })
    }

    /// Parses an audit archive's file name. Returns `None` for any other file.
    pub fn parse(name: &str) -> Option<Self> {
        let (first, extension) = name.strip_prefix("audit-")?.split_once('.')?;
        Some(Self { first: first.parse().ok()?, is_complete: extension == "age" })
            .filter(|it| it.name() == name)
    }
}

/// Writes the audit log segments that are not archived yet, newest first. A segment missing on this
/// node does not block the others. `write` stores a range of leaves at a path.
pub(crate) fn archive(
    destination: &Destination,
    log: &AuditFiles,
    cluster: ClusterId,
    backup_bytes: u64,
    write: &dyn Fn(&str, Range<u64>) -> io::Result<u64>,
) -> io::Result<()> {
    let folder = AuditArchive::folder(cluster);
    destination.create_subfolder(&folder)?;
    let files = destination.list(&folder, None)?;
    let existing: BTreeSet<_> =
        files.iter().filter_map(|file| AuditArchive::parse(file.name())).collect();
    let mut outcome = Ok(());
    for leaves in log.segments(log.retained_range()) {
        let Range { start: first, end } = log.segment_of(leaves.start);
        let complete = AuditArchive { first, is_complete: true };
        let part = AuditArchive { first, is_complete: false };
        if existing.contains(&complete) {
            continue;
        }
        // If this node lacks some records of the audit log segment, archive only those after
        // the last gap. Records are verified backwards from the end of the segment, so earlier
        // ones could not be verified.
        let available =
            log.holes(leaves.clone()).last().map_or(leaves.start, |hole| hole.end)..leaves.end;
        if available != leaves {
            outcome =
                Err(io::Error::other(format!("this node lacks leaf {}", available.start - 1)));
            if available.is_empty() || existing.contains(&part) {
                continue;
            }
        }
        if let Some(disk) = destination.as_folder()
            && DiskSpace.free_bytes(disk)?
                < 2 * backup_bytes + MIN_FREE_BYTES.min(DiskSpace.total_bytes(disk)? / 4)
        {
            return Err(io::Error::other("the rest of the disk is kept for backups"));
        }
        let archive = if available == (leaves.start..end) { complete } else { part };
        write(&format!("{folder}/{}", archive.name()), available)?;
        if archive.is_complete && existing.contains(&part) {
            destination.discard(&format!("{folder}/{}", part.name()))?;
        }
    }
    outcome
}
