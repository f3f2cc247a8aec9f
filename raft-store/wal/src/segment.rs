//! Segment files, and the pool that preallocates and recycles them.
//!
//! A spare file is renamed to a segment only after its header and first record are durable, so
//! every segment has a complete header. Purged segments become spares and are overwritten.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::entry::LogOwner;
use crate::files::{DataFile, Files};
use crate::format::{END_BYTES, HEADER_BYTES, Record, RecordKind, SegmentHeader, record_bytes};
use crate::metadata::LogMetadata;

/// The number of spare segment files to keep: the next one to be used, and one from the last purge.
const SPARES_MAX: usize = 2;
const PAGE_BYTES: u64 = 4096;
/// The delay before retrying a failed segment preallocation, for example on a full disk.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const CHUNK_BYTES_MAX: u64 = 1 << 20;
/// Files are zero-filled in writes of at most this size. Linux caches a large write as one
/// page-cache folio, which slows every later write and fsync within it.
const ZEROS_BYTES_MAX: u64 = 64 << 10;

#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    pub(crate) bytes: u64,
    pub(crate) file: Arc<dyn DataFile>,
}

pub(crate) fn segment_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("segment-{sequence:010}.wal"))
}

pub(crate) fn segment_sequence(name: &str) -> Option<u64> {
    name.strip_prefix("segment-")?.strip_suffix(".wal")?.parse().ok()
}

/// Whether `name` is a spare file, one that is preallocated to become a log segment. Recovery
/// deletes spares, because a failed fsync may have left them only partly zero-filled on disk.
pub(crate) fn is_spare(name: &str) -> bool {
    name.starts_with("spare-")
}

#[derive(Debug)]
struct SpareFile {
    path: PathBuf,
    file: Arc<dyn DataFile>,
    fresh: bool,
}

/// Supplies segment files by preallocating new ones and recycling purged ones.
#[derive(Debug)]
pub(crate) struct SegmentPool {
    pub(crate) dir: PathBuf,
    pub(crate) files: Arc<dyn Files>,
    identity: LogOwner,
    segment_bytes: u64,
    spares: Vec<SpareFile>,
    /// The spare file being zero-filled, and the number of bytes filled so far.
    filling: Option<(SpareFile, u64)>,
    /// When preallocating a segment file last failed.
    failed_at: Option<Instant>,
    numbers: u64,
    /// Segments with a lower sequence number are deleted after a purge, instead of being reused.
    pub(crate) reusable_from: u64,
}

impl SegmentPool {
    pub(crate) fn new(
        dir: &Path,
        files: Arc<dyn Files>,
        identity: LogOwner,
        segment_bytes: u64,
    ) -> Self {
        Self {
            dir: dir.to_owned(),
            files,
            identity,
            segment_bytes: segment_bytes.max(PAGE_BYTES).next_multiple_of(PAGE_BYTES),
            spares: Vec::new(),
            filling: None,
            failed_at: None,
            numbers: 0,
            reusable_from: 0,
        }
    }

    /// Durably creates segment number `sequence`, with the metadata as its first record and space
    /// for one more record of the given size. Returns the segment and its write offset.
    pub(crate) fn create_segment(
        &mut self,
        sequence: u64,
        metadata: &LogMetadata,
        record_size: u64,
    ) -> io::Result<(Segment, u64)> {
        let state = metadata.encode();
        let start = HEADER_BYTES as u64 + record_bytes(state.len()) as u64;
        let bytes =
            (start + record_size + END_BYTES).next_multiple_of(PAGE_BYTES).max(self.segment_bytes);
        let spare = self.take(bytes)?;
        let salt = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let header =
            SegmentHeader { identity: self.identity, sequence, salt, bytes, fresh: spare.fresh };
        let mut buffer = header.encode().to_vec();
        Record {
            kind: RecordKind::State,
            flag: false,
            index: 0,
            term: 0,
            synced_upto: 0,
            payload: &state,
        }
        .encode(salt, HEADER_BYTES as u64, &mut buffer);
        spare.file.write_all_at(&buffer, 0)?;
        spare.file.sync_data()?;
        self.files.rename(&spare.path, &segment_path(&self.dir, sequence))?;
        self.files.sync_dir(&self.dir)?;
        self.failed_at = None;
        Ok((Segment { sequence, salt, bytes, file: spare.file }, start))
    }

    /// Zero-fills part of the next segment file in advance, so that a segment switch rarely has to
    /// wait. Does nothing if `due_bytes` are filled already. A failure is only logged.
    pub(crate) fn preallocate(&mut self, due_bytes: u64) {
        let filled = self.filling.as_ref().map_or(0, |(_, filled)| *filled);
        if !self.spares.is_empty() || filled >= due_bytes {
            return;
        }
        let chunk = (due_bytes - filled).max(self.segment_bytes / 256);
        self.try_fill(chunk.next_multiple_of(PAGE_BYTES).min(CHUNK_BYTES_MAX));
    }

    /// Zero-fills one more chunk of a spare that has never held entries, and returns whether such a
    /// spare is complete.
    pub(crate) fn prepare_fresh_spare(&mut self) -> bool {
        let is_ready = |pool: &Self| pool.spares.iter().any(|spare| spare.fresh);
        if !is_ready(self) {
            self.try_fill(CHUNK_BYTES_MAX);
        }
        is_ready(self)
    }

    /// Deletes the spares that still contain purged entries. The caller must sync the directory.
    pub(crate) fn remove_used_spares(&mut self) -> io::Result<()> {
        let mut used = self.spares.extract_if(.., |spare| !spare.fresh);
        used.try_for_each(|spare| self.files.remove(&spare.path))
    }

    fn try_fill(&mut self, chunk: u64) {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return;
        }
        if let Err(error) = self.fill(chunk, true) {
            tracing::warn!(%error, "no spare segment could be prepared");
            self.failed_at = Some(Instant::now());
            if let Some((spare, _)) = self.filling.take() {
                // If deleting the partial file fails, the next startup deletes it.
                let _ = self.files.remove(&spare.path);
            }
        }
    }

    /// Keeps purged segment files for reuse, or deletes them if they are not needed.
    pub(crate) fn recycle(&mut self, segments: Vec<Arc<Segment>>) -> io::Result<()> {
        for segment in segments {
            let path = segment_path(&self.dir, segment.sequence);
            if segment.sequence >= self.reusable_from
                && segment.bytes == self.segment_bytes
                && self.spares.len() < SPARES_MAX
            {
                let spare = self.next_path();
                self.files.rename(&path, &spare)?;
                let file = Arc::clone(&segment.file);
                self.spares.push(SpareFile { path: spare, file, fresh: false });
            } else {
                self.files.remove(&path)?;
            }
        }
        // Sync the renames before the files are reused, so that a crash cannot leave new data under
        // an old segment's name.
        self.files.sync_dir(&self.dir)
    }

    fn take(&mut self, bytes: u64) -> io::Result<SpareFile> {
        if bytes != self.segment_bytes {
            let path = self.next_path();
            let file = self.files.create(&path)?;
            write_zeros(file.as_ref(), 0, bytes)?;
            return Ok(SpareFile { path, file, fresh: true });
        }
        while self.spares.is_empty() {
            self.fill(self.segment_bytes, false)?;
        }
        Ok(self.spares.remove(0))
    }

    fn fill(&mut self, chunk: u64, sync: bool) -> io::Result<()> {
        if self.filling.is_none() {
            let path = self.next_path();
            let file = self.files.create(&path)?;
            self.filling = Some((SpareFile { path, file, fresh: true }, 0));
        }
        let (spare, filled) = self.filling.as_mut().expect("the spare file was just created");
        let upto = (*filled + chunk).min(self.segment_bytes);
        write_zeros(spare.file.as_ref(), *filled, upto)?;
        if sync {
            spare.file.sync_data()?;
        }
        *filled = upto;
        if upto == self.segment_bytes {
            self.spares.extend(self.filling.take().map(|(spare, _)| spare));
        }
        Ok(())
    }

    fn next_path(&mut self) -> PathBuf {
        self.numbers += 1;
        self.dir.join(format!("spare-{:010}.wal", self.numbers))
    }
}

fn write_zeros(file: &dyn DataFile, from: u64, upto: u64) -> io::Result<()> {
    let zeros = vec![
        0;
        usize::try_from((upto - from).min(ZEROS_BYTES_MAX))
            .expect("the chunk size fits in usize")
    ];
    let mut at = from;
    while at < upto {
        let count = usize::try_from((upto - at).min(zeros.len() as u64))
            .expect("the chunk size fits in usize");
        file.write_all_at(&zeros[..count], at)?;
        at += count as u64;
    }
    Ok(())
}
