//! Manages the directory of audit segment files. Each segment is identified by the index of its
//! first leaf.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use merkle_log::Hash;
use wal::{DataFile, Files};

use super::batch::LeafBatch;
use super::frame::LeafFrame;
use super::segment::FrameIndex;
use crate::metrics::{Damaged, SCRUB_DAMAGE};
use crate::storage::files::{make_dir, read, remove_if_exists};

const COMPLETE_EXT: &str = "leaves";
const PARTIAL_EXT: &str = "piece";
const SIDECAR_EXT: &str = "idx";

/// The maximum number of complete audit log segment files whose frame headers are cached, at 24 KiB
/// per file. A frame is an on-disk batch of audit log entries.
const LOADED_MAX: usize = 32;
/// The disk block size. The first write after a sync starts in a new block, so that a torn write
/// cannot corrupt synced data.
const BLOCK_BYTES: u64 = 4_096;

/// What to do at startup with audit leaves on disk that are newer than the state machine.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ExtraLeaves {
    /// Discard audit leaves that are newer than the state machine's applied index. Replaying the
    /// Raft log regenerates them.
    Truncate,
    /// Keep audit leaves that are newer than the state machine's applied index. A snapshot is about
    /// to be installed, which skips the log entries that would regenerate them.
    Keep,
}

#[derive(Debug)]
pub(super) struct SegmentFiles {
    pub(super) files: Arc<dyn Files>,
    pub(super) dir: PathBuf,
    /// The number of audit leaves per segment.
    pub(super) width: u64,
    /// The complete segment files of the audit log, keyed by the index of their first entry. The
    /// headers of a file's frames (batches of entries) are loaded on demand.
    complete: BTreeMap<u64, Option<FrameIndex>>,
    loaded: VecDeque<u64>,
    partial: BTreeMap<u64, FrameIndex>,
    /// The files written since the last sync, each with the offset for its next frame.
    unsynced: BTreeMap<u64, (Arc<dyn DataFile>, u64)>,
}

impl SegmentFiles {
    /// Opens the segment files for an audit log of `size` leaves. `trusted` maps a segment to its
    /// end index and the trusted Merkle root at that index.
    pub(super) fn open(
        files: Arc<dyn Files>,
        dir: PathBuf,
        (width, size): (u64, u64),
        extra_leaves: ExtraLeaves,
        trusted: impl Fn(u64) -> io::Result<Option<(u64, Hash)>>,
    ) -> io::Result<Self> {
        let mut names = match files.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        names.sort();
        let (complete, loaded, partial, unsynced) = Default::default();
        let mut segments = Self { files, dir, width, complete, loaded, partial, unsynced };
        for (stem, extension) in names.iter().filter_map(|name| name.split_once('.')) {
            let first = u64::from_str_radix(stem, 16).ok();
            let Some(first) =
                first.filter(|first| stem == format!("{first:016x}") && first % width == 0)
            else {
                continue;
            };
            match extension {
                _ if first >= size && extra_leaves == ExtraLeaves::Keep => {}
                COMPLETE_EXT | PARTIAL_EXT | SIDECAR_EXT if first >= size => {
                    segments.files.remove(&segments.path(first, extension))?;
                }
                COMPLETE_EXT if first + width <= size => {
                    drop(segments.complete.insert(first, None));
                }
                COMPLETE_EXT => {
                    segments.files.rename(
                        &segments.path(first, COMPLETE_EXT),
                        &segments.path(first, PARTIAL_EXT),
                    )?;
                    segments.load_partial(first, extra_leaves, trusted(first)?)?;
                }
                PARTIAL_EXT if segments.complete.contains_key(&first) => {
                    segments.files.remove(&segments.path(first, extension))?;
                }
                PARTIAL_EXT => segments.load_partial(first, extra_leaves, trusted(first)?)?,
                _ => {}
            }
        }
        Ok(segments)
    }

    /// Loads an incomplete segment file of the audit log. Every frame (batch of entries) is
    /// verified, because the file may not have been synced.
    fn load_partial(
        &mut self,
        segment: u64,
        extra_leaves: ExtraLeaves,
        mut trusted: Option<(u64, Hash)>,
    ) -> io::Result<()> {
        let file = self.files.open(&self.path(segment, PARTIAL_EXT))?;
        let (size, root) = trusted.unwrap_or_default();
        let mut frames = FrameIndex::default();
        let mut used = 0;
        for frame in LeafFrame::scan(&*file)
            .unwrap_or_default()
            .into_iter()
            .filter(|frame| frame.first < size)
        {
            used = frame.end_offset();
            let Some(batch) = frame.read(&*file, segment) else { continue };
            // This frame holds more audit leaves than the state machine has applied. Verify only
            // those below `size`, because the trusted Merkle root includes no others.
            if frame.end > size {
                if batch.tree_before(size).root() != root {
                    continue;
                }
                trusted = Some((frame.end, frame.after));
            }
            frames.add(frame);
        }
        frames.retain_chained(trusted);
        // Cut off the unused end of the segment file only if all expected audit leaves were found.
        // Otherwise that end may hold a damaged copy of the missing leaves, possibly the only one.
        if extra_leaves == ExtraLeaves::Truncate && frames.holes(segment..size).is_empty() {
            file.shrink_to(used)?;
        }
        self.partial.insert(segment, frames);
        Ok(())
    }

    /// Reads the batch that contains `leaf`. If the segment is complete, `root` is its trusted
    /// Merkle root.
    pub(super) fn read(&mut self, leaf: u64, root: Option<Hash>) -> io::Result<Option<LeafBatch>> {
        let segment = self.segment_of(leaf);
        let extension =
            if self.complete.contains_key(&segment) { COMPLETE_EXT } else { PARTIAL_EXT };
        let file = match self.files.open(&self.path(segment, extension)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.unsynced.remove(&segment);
                if self.complete.remove(&segment).is_some()
                    || self.partial.remove(&segment).is_some()
                {
                    self.mark_corrupt(segment)?;
                }
                return Ok(None);
            }
            file => file?,
        };
        if let Some(None) = self.complete.get(&segment) {
            self.load_complete(&*file, segment, root)?;
        }
        loop {
            let complete = self.complete.get_mut(&segment).and_then(Option::as_mut);
            let Some(frames) = complete.or(self.partial.get_mut(&segment)) else { return Ok(None) };
            let Some(frame) = frames.containing(leaf) else { return Ok(None) };
            if let Some(batch) = frame.read(&*file, segment) {
                return Ok(Some(batch));
            }
            frames.0.retain(|other| *other != frame);
            if !frames.holes(frame.first..frame.end).is_empty() {
                self.mark_corrupt(segment)?;
            }
        }
    }

    fn load_complete(
        &mut self,
        file: &dyn DataFile,
        segment: u64,
        root: Option<Hash>,
    ) -> io::Result<()> {
        if self.loaded.len() >= LOADED_MAX
            && let Some(frames) =
                self.loaded.pop_front().and_then(|oldest| self.complete.get_mut(&oldest))
        {
            *frames = None;
        }
        let mut frames = FrameIndex::default();
        let end = segment + self.width;
        let scanned = LeafFrame::scan(file).unwrap_or_default().into_iter();
        scanned.filter(|frame| frame.end <= end).for_each(|frame| frames.add(frame));
        frames.retain_chained(root.map(|root| (end, root)));
        let is_complete = frames.holes(segment..end).is_empty();
        self.complete.insert(segment, Some(frames));
        self.loaded.push_back(segment);
        if is_complete { Ok(()) } else { self.mark_corrupt(segment) }
    }

    /// Reports a corrupt segment of the audit log, and renames its file so that the next startup
    /// knows it is incomplete.
    fn mark_corrupt(&mut self, segment: u64) -> io::Result<()> {
        SCRUB_DAMAGE[Damaged::Audit].inc();
        tracing::error!(
            segment,
            "leaves of the audit log are damaged and will be fetched from another member"
        );
        if self.complete.contains_key(&segment) {
            self.files
                .rename(&self.path(segment, COMPLETE_EXT), &self.path(segment, PARTIAL_EXT))?;
            self.partial
                .insert(segment, self.complete.remove(&segment).flatten().unwrap_or_default());
        }
        Ok(())
    }

    /// Appends a batch of leaves to its segment file. `after` is the segment's Merkle root
    /// including the batch.
    pub(super) fn write(&mut self, batch: &LeafBatch, after: Hash) -> io::Result<()> {
        let segment = self.segment_of(batch.first);
        if self.complete.contains_key(&segment) {
            return Ok(());
        }
        let (file, offset) = match self.unsynced.get(&segment) {
            Some(open) => open.clone(),
            None => self.open_partial(segment)?,
        };
        // Record the offset first, so that if this write fails the next one overwrites the partial
        // frame.
        self.unsynced.insert(segment, (Arc::clone(&file), offset));
        let frame = LeafFrame::write(&*file, offset, batch, after)?;
        self.unsynced.insert(segment, (file, frame.end_offset()));
        let frames = self.partial.entry(segment).or_default();
        let forks =
            frames.0.iter().any(|other| other.end == frame.first && other.after != frame.before);
        frames.add(frame);
        if forks {
            frames.retain_chained(None);
            self.mark_corrupt(segment)?;
        }
        // The audit log's segment files stay open until they are synced. Sync once more than two
        // are open, to bound the number of file descriptors.
        if self.unsynced.len() > 2 { self.sync() } else { Ok(()) }
    }

    fn open_partial(&mut self, segment: u64) -> io::Result<(Arc<dyn DataFile>, u64)> {
        let path = self.path(segment, PARTIAL_EXT);
        let file = match self.files.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.partial.remove(&segment);
                make_dir(&*self.files, &self.dir)?;
                self.files.create(&path)?
            }
            file => file?,
        };
        let known =
            self.partial.get(&segment).and_then(|it| it.0.iter().map(LeafFrame::end_offset).max());
        let offset =
            LeafFrame::append_offset(&*file, known.unwrap_or(0))?.next_multiple_of(BLOCK_BYTES);
        Ok((file, offset))
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        if self.unsynced.is_empty() {
            return Ok(());
        }
        for (segment, (file, _)) in self.unsynced.clone() {
            // Hide the error kind, so that callers do not retry as they would for a full disk. A
            // repeated fsync would falsely report success.
            file.sync_data().map_err(io::Error::other)?;
            if self.partial.contains_key(&segment)
                && self.holes(segment..segment + self.width).is_empty()
            {
                match self
                    .files
                    .rename(&self.path(segment, PARTIAL_EXT), &self.path(segment, COMPLETE_EXT))
                {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    renamed => renamed.map(|()| drop(self.complete.insert(segment, None)))?,
                }
                self.partial.remove(&segment);
            }
        }
        make_dir(&*self.files, &self.dir)?;
        self.files.sync_dir(&self.dir)?;
        self.unsynced.clear();
        Ok(())
    }

    /// Returns the parts of `range` whose leaves (audit log entries) are known to be missing, in
    /// ascending order.
    pub(super) fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let mut holes = Vec::<Range<u64>>::new();
        let none = FrameIndex::default();
        let segments = (range.start / self.width..range.end.div_ceil(self.width))
            .map(|number| number * self.width);
        for segment in segments.filter(|segment| !self.complete.contains_key(segment)) {
            let part = segment.max(range.start)..(segment + self.width).min(range.end);
            for hole in self.partial.get(&segment).unwrap_or(&none).holes(part) {
                match holes.last_mut() {
                    Some(last) if last.end == hole.start => last.end = hole.end,
                    Some(_) | None => holes.push(hole),
                }
            }
        }
        holes
    }

    pub(super) fn oldest(&self) -> Option<u64> {
        self.complete.keys().take(1).chain(self.partial.keys().take(1)).min().copied()
    }

    /// Deletes the audit log's segment files whose entries all have an index below `leaf`.
    pub(super) fn remove_below(&mut self, leaf: u64) -> io::Result<()> {
        while let Some(segment) = self.oldest().filter(|oldest| oldest + self.width <= leaf) {
            for extension in [SIDECAR_EXT, PARTIAL_EXT, COMPLETE_EXT] {
                remove_if_exists(&*self.files, &self.path(segment, extension))?;
            }
            self.unsynced.remove(&segment);
            self.partial.remove(&segment);
            self.complete.remove(&segment);
        }
        Ok(())
    }

    /// Drops the cached headers of the frames (batches of entries) in complete audit log segment
    /// files, so that the next read loads and verifies them again.
    pub(super) fn unload(&mut self) {
        for segment in self.loaded.drain(..) {
            self.complete.entry(segment).and_modify(|frames| *frames = None);
        }
    }

    /// Reads a segment's search index file. Its checksum covers the segment's Merkle root, so a
    /// file from another segment is rejected.
    pub(super) fn sidecar(&self, segment: u64, root: &Hash) -> Option<Vec<u8>> {
        let file = read(&*self.files, &self.path(segment, SIDECAR_EXT)).ok()?;
        let (bytes, sum) = file.split_last_chunk()?;
        (*sum == checksum(root, bytes)).then(|| bytes.to_vec())
    }

    pub(super) fn write_sidecar(&self, segment: u64, root: &Hash, bytes: &[u8]) -> io::Result<()> {
        let file = self.files.create(&self.path(segment, SIDECAR_EXT))?;
        file.write_all_at(&[bytes, &checksum(root, bytes)].concat(), 0)
    }

    fn segment_of(&self, leaf: u64) -> u64 {
        leaf - leaf % self.width
    }

    fn path(&self, segment: u64, extension: &str) -> PathBuf {
        self.dir.join(format!("{segment:016x}.{extension}"))
    }
}

fn checksum(root: &Hash, bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(root), bytes).to_be_bytes()
}
