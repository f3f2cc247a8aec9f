//! The directory of segments. A segment is known by its first leaf.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use merkle_log::Hash;
use wal::{DataFile, Files};

use super::frame::Frame;
use super::segment::Frames;
use super::stretch::Stretch;
use crate::files::{make_dir, read, remove_if_there};
use crate::metrics::{Damaged, SCRUB_DAMAGE};

const WHOLE: &str = "leaves";
const PIECE: &str = "piece";
const SIDECAR: &str = "idx";

/// Whole segments whose frames stay in memory, 24 KiB each.
const LOADED_MAX: usize = 32;
/// A write after a sync begins in a new block, so that it can not tear what is durable.
const BLOCK_BYTES: u64 = 4_096;

/// What becomes of leaves in the files that the state does not know of.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Surplus {
    /// The log tells them again.
    Cut,
    /// A newer snapshot is about to replace the state, and nothing would tell them again.
    Kept,
}

#[derive(Debug)]
pub(super) struct Segments {
    pub(super) files: Arc<dyn Files>,
    pub(super) dir: PathBuf,
    /// Leaves in a segment.
    pub(super) width: u64,
    /// Their frames are read when they are needed.
    whole: BTreeMap<u64, Option<Frames>>,
    loaded: VecDeque<u64>,
    pieces: BTreeMap<u64, Frames>,
    /// Files that were written since the last sync, and where the next frame goes.
    unsynced: BTreeMap<u64, (Arc<dyn DataFile>, u64)>,
}

impl Segments {
    /// Takes the first `size` leaves. `trusted` gives the end of a segment and its root there.
    pub(super) fn open(
        files: Arc<dyn Files>,
        dir: PathBuf,
        (width, size): (u64, u64),
        surplus: Surplus,
        trusted: impl Fn(u64) -> Option<(u64, Hash)>,
    ) -> io::Result<Self> {
        let mut names = match files.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        names.sort();
        let (whole, loaded, pieces, unsynced) = Default::default();
        let mut all = Self { files, dir, width, whole, loaded, pieces, unsynced };
        for (stem, kind) in names.iter().filter_map(|name| name.split_once('.')) {
            let first = u64::from_str_radix(stem, 16).ok();
            let Some(first) =
                first.filter(|first| stem == format!("{first:016x}") && first % width == 0)
            else {
                continue;
            };
            match kind {
                _ if first >= size && surplus == Surplus::Kept => {}
                WHOLE | PIECE | SIDECAR if first >= size => {
                    all.files.remove(&all.path(first, kind))?;
                }
                WHOLE if first + width <= size => drop(all.whole.insert(first, None)),
                WHOLE => {
                    all.files.rename(&all.path(first, WHOLE), &all.path(first, PIECE))?;
                    all.load_piece(first, surplus, trusted(first))?;
                }
                PIECE if all.whole.contains_key(&first) => {
                    all.files.remove(&all.path(first, kind))?;
                }
                PIECE => all.load_piece(first, surplus, trusted(first))?,
                _ => {}
            }
        }
        Ok(all)
    }

    /// A piece may not have been synced, so all of it is verified.
    fn load_piece(
        &mut self,
        segment: u64,
        surplus: Surplus,
        mut trusted: Option<(u64, Hash)>,
    ) -> io::Result<()> {
        let file = self.files.open(&self.path(segment, PIECE))?;
        let (size, root) = trusted.unwrap_or_default();
        let (mut frames, mut used) = (Frames::default(), 0);
        for frame in
            Frame::scan(&*file).unwrap_or_default().into_iter().filter(|frame| frame.first < size)
        {
            used = frame.behind();
            let Some(stretch) = frame.read(&*file, segment) else { continue };
            // The state may have become durable in the middle of a frame.
            if frame.end > size {
                if stretch.tree_before(size).root() != root {
                    continue;
                }
                trusted = Some((frame.end, frame.after));
            }
            frames.add(frame);
        }
        frames.link(trusted);
        // With holes, what follows may be all that is left of them.
        if surplus == Surplus::Cut && frames.holes(segment..size).is_empty() {
            file.give_back(used)?;
        }
        self.pieces.insert(segment, frames);
        Ok(())
    }

    /// The stretch with this leaf. `root` is that of its segment, if that is complete.
    pub(super) fn read(&mut self, leaf: u64, root: Option<Hash>) -> io::Result<Option<Stretch>> {
        let segment = self.segment_of(leaf);
        let kind = if self.whole.contains_key(&segment) { WHOLE } else { PIECE };
        let file = match self.files.open(&self.path(segment, kind)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.unsynced.remove(&segment);
                if self.whole.remove(&segment).is_some() || self.pieces.remove(&segment).is_some() {
                    self.damaged(segment)?;
                }
                return Ok(None);
            }
            file => file?,
        };
        if let Some(None) = self.whole.get(&segment) {
            self.load_whole(&*file, segment, root)?;
        }
        loop {
            let whole = self.whole.get_mut(&segment).and_then(Option::as_mut);
            let Some(frames) = whole.or(self.pieces.get_mut(&segment)) else { return Ok(None) };
            let Some(frame) = frames.with(leaf) else { return Ok(None) };
            if let Some(stretch) = frame.read(&*file, segment) {
                return Ok(Some(stretch));
            }
            frames.0.retain(|other| *other != frame);
            if !frames.holes(frame.first..frame.end).is_empty() {
                self.damaged(segment)?;
            }
        }
    }

    fn load_whole(
        &mut self,
        file: &dyn DataFile,
        segment: u64,
        root: Option<Hash>,
    ) -> io::Result<()> {
        if self.loaded.len() >= LOADED_MAX
            && let Some(frames) =
                self.loaded.pop_front().and_then(|oldest| self.whole.get_mut(&oldest))
        {
            *frames = None;
        }
        let (mut frames, end) = (Frames::default(), segment + self.width);
        let found = Frame::scan(file).unwrap_or_default().into_iter();
        found.filter(|frame| frame.end <= end).for_each(|frame| frames.add(frame));
        frames.link(root.map(|root| (end, root)));
        let is_whole = frames.holes(segment..end).is_empty();
        self.whole.insert(segment, Some(frames));
        self.loaded.push_back(segment);
        if is_whole { Ok(()) } else { self.damaged(segment) }
    }

    /// Its name tells the next start that it has holes.
    fn damaged(&mut self, segment: u64) -> io::Result<()> {
        SCRUB_DAMAGE[Damaged::Audit].inc();
        tracing::error!(
            segment,
            "leaves of the audit log are damaged: another member is asked for them"
        );
        if self.whole.contains_key(&segment) {
            self.files.rename(&self.path(segment, WHOLE), &self.path(segment, PIECE))?;
            self.pieces.insert(segment, self.whole.remove(&segment).flatten().unwrap_or_default());
        }
        Ok(())
    }

    /// `after` is the root of the segment's tree behind the stretch.
    pub(super) fn write(&mut self, stretch: &Stretch, after: Hash) -> io::Result<()> {
        let segment = self.segment_of(stretch.first);
        if self.whole.contains_key(&segment) {
            return Ok(());
        }
        let (file, offset) = match self.unsynced.get(&segment) {
            Some(open) => open.clone(),
            None => self.open_piece(segment)?,
        };
        // Also if the write fails: the next one then takes its place.
        self.unsynced.insert(segment, (Arc::clone(&file), offset));
        let frame = Frame::write(&*file, offset, stretch, after)?;
        self.unsynced.insert(segment, (file, frame.behind()));
        let frames = self.pieces.entry(segment).or_default();
        let forks =
            frames.0.iter().any(|other| other.end == frame.first && other.after != frame.before);
        frames.add(frame);
        if forks {
            frames.link(None);
            self.damaged(segment)?;
        }
        // Else open files would pile up.
        if self.unsynced.len() > 2 { self.sync() } else { Ok(()) }
    }

    fn open_piece(&mut self, segment: u64) -> io::Result<(Arc<dyn DataFile>, u64)> {
        let path = self.path(segment, PIECE);
        let file = match self.files.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.pieces.remove(&segment);
                make_dir(&*self.files, &self.dir)?;
                self.files.create(&path)?
            }
            file => file?,
        };
        let known = self.pieces.get(&segment).and_then(|it| it.0.iter().map(Frame::behind).max());
        let offset = Frame::free_from(&*file, known.unwrap_or(0))?.next_multiple_of(BLOCK_BYTES);
        Ok((file, offset))
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        if self.unsynced.is_empty() {
            return Ok(());
        }
        for (segment, (file, _)) in self.unsynced.clone() {
            // A second sync would report success wrongly, so this must not pass for a lack of room.
            file.sync_data().map_err(io::Error::other)?;
            if self.pieces.contains_key(&segment)
                && self.holes(segment..segment + self.width).is_empty()
            {
                match self.files.rename(&self.path(segment, PIECE), &self.path(segment, WHOLE)) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    renamed => renamed.map(|()| drop(self.whole.insert(segment, None)))?,
                }
                self.pieces.remove(&segment);
            }
        }
        make_dir(&*self.files, &self.dir)?;
        self.files.sync_dir(&self.dir)?;
        self.unsynced.clear();
        Ok(())
    }

    /// What is known to be missing of a range, in order.
    pub(super) fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let (mut holes, none) = (Vec::<Range<u64>>::new(), Frames::default());
        let segments = (range.start / self.width..range.end.div_ceil(self.width))
            .map(|number| number * self.width);
        for segment in segments.filter(|segment| !self.whole.contains_key(segment)) {
            let part = segment.max(range.start)..(segment + self.width).min(range.end);
            for hole in self.pieces.get(&segment).unwrap_or(&none).holes(part) {
                match holes.last_mut() {
                    Some(last) if last.end == hole.start => last.end = hole.end,
                    Some(_) | None => holes.push(hole),
                }
            }
        }
        holes
    }

    pub(super) fn oldest(&self) -> Option<u64> {
        self.whole.keys().take(1).chain(self.pieces.keys().take(1)).min().copied()
    }

    /// Removes the segments that end at this leaf or before it.
    pub(super) fn remove_below(&mut self, leaf: u64) -> io::Result<()> {
        while let Some(segment) = self.oldest().filter(|oldest| oldest + self.width <= leaf) {
            for kind in [SIDECAR, PIECE, WHOLE] {
                remove_if_there(&*self.files, &self.path(segment, kind))?;
            }
            self.unsynced.remove(&segment);
            self.pieces.remove(&segment);
            self.whole.remove(&segment);
        }
        Ok(())
    }

    /// Has the headers of whole segments read, and compared with the state, again.
    pub(super) fn unload(&mut self) {
        for segment in self.loaded.drain(..) {
            self.whole.entry(segment).and_modify(|frames| *frames = None);
        }
    }

    /// Its checksum begins with the segment's root, so that it passes for no other segment.
    pub(super) fn sidecar(&self, segment: u64, root: &Hash) -> Option<Vec<u8>> {
        let file = read(&*self.files, &self.path(segment, SIDECAR)).ok()?;
        let (bytes, sum) = file.split_last_chunk()?;
        (*sum == checksum(root, bytes)).then(|| bytes.to_vec())
    }

    pub(super) fn keep_sidecar(&self, segment: u64, root: &Hash, bytes: &[u8]) -> io::Result<()> {
        let file = self.files.create(&self.path(segment, SIDECAR))?;
        file.write_all_at(&[bytes, &checksum(root, bytes)].concat(), 0)
    }

    fn segment_of(&self, leaf: u64) -> u64 {
        leaf - leaf % self.width
    }

    fn path(&self, segment: u64, kind: &str) -> PathBuf {
        self.dir.join(format!("{segment:016x}.{kind}"))
    }
}

fn checksum(root: &Hash, bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(root), bytes).to_be_bytes()
}
