//! Imports the audit archive during a restore.
//!
//! A bad audit file never fails a restore. Every imported record is verified, and the warnings name
//! the rest. Records that can be read but not verified go to a separate file instead of the log.

mod source;
mod tail;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fs;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use backup_service::subtract;
use backup_store::LoadedBackup;
use crypto::backup::Identities;
use model::{AuditHead, Records, view};
use raft_store::archive::SegmentVerifier;
use raft_store::{DiskSpace, FreeSpace, LeafBatch};

use self::source::{ArchiveSource, Direction};
use self::tail::StoredLog;
use super::backup_source;
use super::shared::text;
use crate::logging::print_stderr;

const UNVERIFIED_FILE: &str = "audit-unverified.jsonl";
/// The most encoded records that are saved in that file.
const UNVERIFIED_BYTES_MAX: usize = 64 << 20;
const NAMED_GAPS_MAX: usize = 20;

/// Where and how much to import.
pub(super) struct ImportOptions<'a> {
    /// A folder or a bucket.
    pub(super) place: &'a Path,
    /// A directory on the disk of the new audit log.
    pub(super) disk: &'a Path,
    /// Whether to import the records that are newer than the restored state.
    pub(super) includes_later: bool,
}

/// The records that a restore is going to import.
pub(super) struct AuditImport {
    /// The index of the oldest one.
    pub(super) oldest: u64,
    /// How the log differs from the backup's, for the audit record of the restore.
    pub(super) details: Vec<(String, String)>,
    pub(super) warnings: Vec<String>,
    source: ArchiveSource,
    head: AuditHead,
    placeholders: Vec<LeafBatch>,
    unverified: BTreeMap<u64, Vec<u8>>,
}

/// Returns the folder or prefix in which the archive of `source`, a file or a destination, would be.
pub(super) fn place_beside(source: &Path) -> Option<PathBuf> {
    let is_bucket = source.to_string_lossy().starts_with("s3://");
    let is_file = if is_bucket {
        source.extension().is_some_and(|extension| extension == "age")
    } else {
        !source.is_dir()
    };
    if !is_file {
        return Some(source.to_owned());
    }
    let parent = source.parent().filter(|_| source != Path::new("-"))?;
    Some(if parent.as_os_str().is_empty() { ".".into() } else { parent.to_owned() })
}

impl AuditImport {
    /// Verifies the archive, and moves the end of the audit log in `backup` to match it. Fails with
    /// the reason why nothing can be imported, which must not stop the restore.
    pub(super) fn prepare(
        options: &ImportOptions<'_>,
        identities: Identities,
        backup: &mut LoadedBackup,
    ) -> Result<Self, String> {
        let records = &backup.records;
        let log = view::audit_log(records).map_err(text)?.ok_or("the backup has no audit log")?;
        let head = read_head(records)?;
        let size = head.tree.size();
        let level = head.segment_level;
        // A cluster archives its inherited records again, but may have been lost before that.
        let successions = view::successions(records).map_err(text)?;
        let predecessors = successions.iter().rev().map(|succession| succession.from);
        let clusters: Vec<_> = [log.cluster].into_iter().chain(predecessors).collect();
        let destination = backup_source::destination(options.place)?;
        print_stderr(format_args!("verifying the audit archive in {destination}"));
        let source = ArchiveSource::open(destination, identities, &clusters, 1 << level, size);
        if source.names.is_empty() {
            let place = options.place.display();
            let absent = format!("{place} has no audit archive of the cluster {}", log.cluster);
            return Err(source.warnings().into_iter().next().unwrap_or(absent));
        }
        let mut import = Self {
            oldest: size,
            details: Vec::new(),
            warnings: Vec::new(),
            source,
            head: head.clone(),
            placeholders: Vec::new(),
            unverified: BTreeMap::new(),
        };

        let stored = StoredLog { log: &log, head: &head, records };
        let mut changes =
            options.includes_later.then(|| stored.extend(&mut import.source)).flatten();
        let mut lost = size..size;
        import.source.begin_step();
        if changes.is_none()
            && import.segment(size - 1..size, records).is_empty()
            && let Some((padded, placeholders)) = stored.pad(&mut import.source)
        {
            changes = Some(padded);
            lost = placeholders.leaves;
            import.placeholders = placeholders.batches;
            let range = format!("{} to {}", lost.start, lost.end - 1);
            import.warnings.push(format!(
                "the audit archive ends before the restored state, so the records {range} are \
                 missing. The log has placeholders with the action `lost` there"
            ));
            import.details.push(("lost_leaves".into(), range));
        }
        if let Some(changes) = changes {
            import.details.push(("backup_size".into(), size.to_string()));
            import.details.push(("backup_root".into(), hex::encode(head.tree.root())));
            backup.records.amend(changes);
            import.head = read_head(&backup.records)?;
        }
        let end = import.head.tree.size();
        if end > size {
            import.warnings.push(format!(
                "the audit records {size} to {} are newer than the restored state, which lacks any \
                 change that they describe",
                end - 1
            ));
        }

        let retained = log.kept_from.max(log.minimum >> level << level)..end;
        // A node gives its audit log at most half of the disk.
        let room = DiskSpace.free_bytes(options.disk).map_or(u64::MAX, |free| free / 2);
        let mut gaps = import.verify(retained, room, &backup.records);
        gaps.push(lost);
        gaps.extend(options.includes_later.then_some(end..u64::MAX));
        import.collect_unverified(gaps.into_iter().rev());
        import.warnings.extend(import.source.warnings());
        Ok(import)
    }

    /// Finds the newest records that verify and fit into `room` bytes. Returns the gaps among them.
    fn verify(
        &mut self,
        retained: Range<u64>,
        room: u64,
        records: &impl Records,
    ) -> Vec<Range<u64>> {
        let mut verified = Vec::new();
        let mut wanted = retained.clone();
        let mut bytes = 0;
        self.oldest = retained.end;
        self.source.begin_step();
        for segment in segments(retained.clone(), self.head.segment_level) {
            let batches = self.segment(segment.clone(), records);
            bytes += batches.iter().map(|batch| batch.bundle.len() as u64).sum::<u64>();
            if bytes > room {
                wanted.start = segment.end;
                self.warnings.push(format!(
                    "the audit records {} to {} were not imported, because the log may fill only \
                     half of the free disk space. They remain in the archive",
                    retained.start,
                    segment.end - 1
                ));
                break;
            }
            if let Some(oldest) = batches.last() {
                self.oldest = oldest.first.max(segment.start);
                verified.push(self.oldest..segment.end);
            }
        }
        let gaps = subtract(&wanted, verified);
        self.warnings.extend(gaps.iter().rev().take(NAMED_GAPS_MAX).map(|gap| {
            format!(
                "the audit log has a gap: the records {} to {} are missing from the archive, or \
                 cannot be verified",
                gap.start,
                gap.end - 1
            )
        }));
        if gaps.len() > NAMED_GAPS_MAX {
            let count = gaps.len() - NAMED_GAPS_MAX;
            self.warnings.push(format!("the audit log has {count} more gaps: see `audit status`"));
        }
        let count = |range: &Range<u64>| range.end - range.start;
        let placeholders: u64 =
            self.placeholders.iter().map(|batch| batch.end() - batch.first).sum();
        let missing = gaps.iter().map(count).sum::<u64>() + placeholders;
        let imported = count(&wanted).saturating_sub(missing);
        print_stderr(format_args!("verified {imported} of {} audit records", count(&retained)));
        gaps
    }

    /// Returns the verified batches of `leaves`, newest first and up to the first gap. `leaves` must
    /// be the end of a segment.
    fn segment(&mut self, leaves: Range<u64>, records: &impl Records) -> Vec<LeafBatch> {
        let mut verifier = SegmentVerifier::new(leaves.start, &self.head, records);
        let start = verifier.remaining().start;
        let placeholders = self.placeholders.iter();
        let mut batches: Vec<_> =
            placeholders.filter_map(|batch| verifier.accept(batch).ok()?).collect();
        let ends = start + 1..start + (1 << self.head.segment_level) + 1;
        let mut files = self.source.ending_in(ends).rev().peekable();
        // Of the files that have the next leaf, the one that reaches furthest back saves most reads.
        let mut candidates = BinaryHeap::new();
        while verifier.remaining().end > leaves.start {
            let end = verifier.remaining().end;
            while let Some(file) = files.next_if(|file| self.source.names[*file].end >= end) {
                let first = self.source.names[file].first;
                candidates.push((!self.source.is_inherited(file), Reverse(first), file));
            }
            let Some((_, Reverse(first), file)) = candidates.pop() else { break };
            if first >= end {
                continue;
            }
            let Some(archive) = self.source.read(file, Direction::Older) else { continue };
            for batch in &archive.batches {
                match verifier.accept(batch) {
                    Ok(verified) => batches.extend(verified),
                    Err(error) => {
                        self.source.reject(file, &error.to_string());
                        break;
                    }
                }
            }
        }
        batches
    }

    /// Keeps what the archive has of the records in `gaps`.
    fn collect_unverified(&mut self, gaps: impl Iterator<Item = Range<u64>>) {
        let mut bytes = 0;
        self.source.begin_step();
        for gap in gaps.filter(|gap| !gap.is_empty()) {
            let ends = gap.start + 1..gap.end.saturating_add(1 << self.head.segment_level);
            for file in self.source.ending_in(ends).rev() {
                let is_foreign = gap.end == u64::MAX && self.source.is_inherited(file);
                if is_foreign
                    || bytes > UNVERIFIED_BYTES_MAX
                    || self.source.names[file].first >= gap.end
                {
                    continue;
                }
                let Some(archive) = self.source.read(file, Direction::Older) else { continue };
                let leaves = archive.batches.iter().flat_map(LeafBatch::leaves);
                for (index, leaf) in leaves.filter(|(index, _)| gap.contains(index)) {
                    // Each record also takes memory in the map, even if a forged one is empty.
                    bytes += leaf.len() + 100;
                    self.unverified.entry(index).or_insert_with(|| leaf.to_vec());
                }
            }
        }
        if !self.unverified.is_empty() {
            self.warnings.push(format!(
                "{} archived audit records cannot be verified, so they are in {UNVERIFIED_FILE} in \
                 the data directory instead of the log",
                self.unverified.len()
            ));
        }
    }

    /// Writes the records that cannot be verified to a file in `directory`, if there are any.
    pub(super) fn save_unverified(&self, directory: &Path) {
        let path = directory.join(UNVERIFIED_FILE);
        let save = || {
            let mut options = fs::File::options();
            let file = options.write(true).create(true).truncate(true).mode(0o600).open(&path)?;
            let mut file = BufWriter::new(file);
            for (index, encoded) in &self.unverified {
                let Ok(leaf) = merkle_log::Leaf::parse(encoded) else { continue };
                serde_json::to_writer(
                    &mut file,
                    &wire::AuditEntry::of(*index, encoded, leaf, false),
                )?;
                file.write_all(b"\n")?;
            }
            file.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()
        };
        if !self.unverified.is_empty()
            && let Err(error) = save()
        {
            // The state needs the space more.
            drop(fs::remove_file(&path));
            print_stderr(format_args!("warning: cannot write {}: {error}", path.display()));
        }
    }

    /// Reads the verified records again, newest first. Any that have become unreadable leave a gap.
    pub(super) fn batches(&mut self, records: &impl Records) -> impl Iterator<Item = LeafBatch> {
        self.source.begin_step();
        segments(self.oldest..self.head.tree.size(), self.head.segment_level)
            .flat_map(move |segment| self.segment(segment, records))
    }
}

fn read_head(records: &impl Records) -> Result<AuditHead, String> {
    Ok(view::audit_head(records).map_err(text)?.ok_or("the backup has no audit log")?)
}

/// Splits `leaves` at the boundaries of segments, newest first.
fn segments(leaves: Range<u64>, level: u32) -> impl Iterator<Item = Range<u64>> {
    let numbers = leaves.start >> level..leaves.end.div_ceil(1 << level);
    let part = move |number: u64| {
        (number << level).max(leaves.start)..((number + 1) << level).min(leaves.end)
    };
    numbers.rev().map(part).filter(|part| !part.is_empty())
}
