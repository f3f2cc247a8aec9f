//! The segments of the audit log beside the scheduled backups, which have its head and none of its leaves.
//!
//! A complete segment is written once and never removed. The newest is written anew with each backup.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use model_types::{ClusterId, NodeId};
use raft_store::backup::publish;
use raft_store::{AuditFiles, DiskSpace, FreeSpace};

use super::folder::{Folder, Hashed};

/// Besides two backups, this much of the disk stays free, or a quarter of a small one: keys come first.
const FREE_MIN: u64 = 2 << 30;

/// The file of one segment.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Archive {
    /// The first leaf of the segment.
    pub first: u64,
    pub is_complete: bool,
}

impl Archive {
    /// One for each cluster: after a restore two of them may have different leaves in the same places.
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
    /// Writes what is not there yet, the newest first. A segment that the node lacks holds up no other.
    pub(super) fn archive(
        &self,
        log: &AuditFiles,
        (cluster, node): (ClusterId, NodeId),
        backup_bytes: u64,
        fill: impl Fn(Range<u64>, &mut Hashed) -> io::Result<()>,
    ) -> io::Result<()> {
        // A folder that is not mounted must not be made on the wrong disk.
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
            // Of a segment with holes only what follows the last one can be verified.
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
