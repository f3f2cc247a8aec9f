//! Archives audit log segments next to the scheduled backups. A backup itself contains only the
//! audit log's tree head, not its records.
//!
//! A complete segment is written once and never removed. The newest segment is rewritten with each
//! backup.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use model_types::{ClusterId, NodeId};
use raft_store::backup::publish;
use raft_store::{AuditFiles, DiskSpace, FreeSpace};

use super::folder::{Folder, Hashed};

/// Disk space that audit archives must leave free, on top of room for two backups, because key
/// backups take priority. Capped at a quarter of the disk.
const FREE_MIN: u64 = 2 << 30;

/// Identifies the archive file of one audit log segment.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Archive {
    /// The index of the segment's first audit leaf.
    pub first: u64,
    pub is_complete: bool,
}

impl Archive {
    /// Returns a cluster's archive folder. Each cluster has its own, because after a restore the
    /// old and new clusters may have different audit leaves at the same index.
    pub fn folder(backups: &Path, cluster: ClusterId) -> PathBuf {
        backups.join(format!("audit-{cluster}"))
    }

    pub fn name(self) -> String {
        format!("audit-{:020}{}.age", self.first, if self.is_complete { "" } else { ".part" })
    }

    pub fn parse(name: &str) -> Option<Self> {
        let (first, ending) = name.strip_prefix("audit-")?.split_once('.')?;
        Some(Self { first: first.parse().ok()?, is_complete: ending == "age" })
            .filter(|it| it.name() == name)
    }
}

impl Folder<'_> {
    /// Writes the audit log segments that are not archived yet, newest first. A segment missing on
    /// this node does not block the others.
    pub(super) fn archive(
        &self,
        log: &AuditFiles,
        (cluster, node): (ClusterId, NodeId),
        backup_bytes: u64,
        fill: impl Fn(Range<u64>, &mut Hashed) -> io::Result<()>,
    ) -> io::Result<()> {
        // Fail if the backup folder is missing. It may be unmounted, and creating it would write to
        // the wrong disk.
        self.files.list(self.path)?;
        let folder = Archive::folder(self.path, cluster);
        self.files.create_dir_all(&folder)?;
        let there: BTreeSet<_> =
            self.files.list(&folder)?.iter().filter_map(|name| Archive::parse(name)).collect();
        let free_min = 2 * backup_bytes + FREE_MIN.min(DiskSpace.total_bytes(&folder)? / 4);
        let mut outcome = Ok(());
        for leaves in log.segments(log.kept()) {
            let Range { start: first, end } = log.segment_of(leaves.start);
            let (complete, part) =
                (Archive { first, is_complete: true }, Archive { first, is_complete: false });
            if there.contains(&complete) {
                continue;
            }
            // If a segment has gaps, only the audit leaves after the last gap can be verified.
            let held =
                log.holes(leaves.clone()).last().map_or(leaves.start, |hole| hole.end)..leaves.end;
            if held != leaves {
                outcome = Err(io::Error::other(format!("this node lacks leaf {}", held.start - 1)));
                if held.is_empty() || there.contains(&part) {
                    continue;
                }
            }
            if DiskSpace.free_bytes(&folder)? < free_min {
                return Err(io::Error::other("the rest of the disk is kept for backups"));
            }
            let archive = if held == (leaves.start..end) { complete } else { part };
            let aside = folder.join(format!(".strongroom-{node}.tmp"));
            self.write(&aside, |target| fill(held, target))
                .inspect_err(|_| drop(self.files.remove(&aside)))?;
            publish(self.files, &aside, &folder.join(archive.name()))?;
            if archive.is_complete && there.contains(&part) {
                self.files.remove(&folder.join(part.name()))?;
            }
        }
        outcome
    }
}
