//! The on-disk frame that holds one batch of audit leaves. A segment file contains frames in any
//! order, possibly with gaps between them.
//!
//! ```text
//! magic 8 | first leaf 8 | end 8 | bytes of the body 8 | root before 32 | root after 32 | CRC-32C 4
//! body: the hashes of the tree before | the leaves, as an entry bundle of tlog-tiles
//! ```

use std::io;

use merkle_log::{Frontier, Hash, bundle};
use wal::DataFile;

use super::batch::LeafBatch;

/// Marks the start of a frame. It is invalid UTF-8, so it cannot occur in text inside an audit
/// leaf.
const MAGIC: &[u8; 8] = b"\xffSRAUD\xfe\x01";
const HEADER_BYTES: usize = 100;
/// The number of bytes read at a time when searching for the next frame.
const SEARCH_WINDOW_BYTES: usize = 4 << 10;
pub(super) const BODY_MAX: usize = 1 << 20;

/// A parsed frame header and its offset in the file.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct LeafFrame {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) before: Hash,
    pub(super) after: Hash,
    offset: u64,
    body_bytes: usize,
}

impl LeafFrame {
    pub(super) fn write(
        file: &dyn DataFile,
        offset: u64,
        batch: &LeafBatch,
        after: Hash,
    ) -> io::Result<Self> {
        let hashes = batch.before.hashes().as_flattened();
        let before = batch.before.root();
        let first = batch.first;
        let end = batch.end();
        let body_bytes = hashes.len() + batch.bundle.len();
        let numbers = [first, end, body_bytes as u64].map(u64::to_be_bytes);
        let header = [MAGIC, numbers.as_flattened(), &before, &after].concat();
        let checksum = crc32c::crc32c(&header).to_be_bytes();
        file.write_all_at(&[&header[..], &checksum, hashes, &batch.bundle].concat(), offset)?;
        Ok(Self { first, end, before, after, offset, body_bytes })
    }

    /// Returns all frames in the file that have a valid header and are not truncated.
    pub(super) fn scan(file: &dyn DataFile) -> io::Result<Vec<Self>> {
        let size = file.size()?;
        let mut frames = Self::headers(file, 0)?;
        frames.retain(|frame| frame.end_offset() <= size);
        Ok(frames)
    }

    /// Returns the file offset at which to append the next frame of audit leaves, given that the
    /// file is intact up to `known`. If a crash left a partly written frame, the offset lies past
    /// that frame's declared length, because readers skip that many bytes and would miss a frame
    /// written there.
    pub(super) fn append_offset(file: &dyn DataFile, known: u64) -> io::Result<u64> {
        Ok(Self::headers(file, known)?
            .iter()
            .map(Self::end_offset)
            .fold(file.size()?.max(known), u64::max))
    }

    fn headers(file: &dyn DataFile, mut offset: u64) -> io::Result<Vec<Self>> {
        let size = file.size()?;
        let mut frames = Vec::new();
        while offset + HEADER_BYTES as u64 <= size {
            let mut header = [0; HEADER_BYTES];
            if file.read_exact_at(&mut header, offset).is_err() {
                // Skip an unreadable sector. Only the frames in that sector are lost.
                offset = (offset + 1).next_multiple_of(SEARCH_WINDOW_BYTES as u64);
                continue;
            }
            if let Some(frame) = Self::parse(&header, offset) {
                offset = frame.end_offset();
                frames.push(frame);
                continue;
            }
            let remaining = usize::try_from(size - offset - 1).unwrap_or(usize::MAX);
            let mut ahead = vec![0; remaining.min(SEARCH_WINDOW_BYTES)];
            drop(file.read_exact_at(&mut ahead, offset + 1));
            let next = ahead.windows(MAGIC.len()).position(|bytes| bytes == MAGIC);
            offset += 1 + next.unwrap_or(ahead.len() - MAGIC.len()) as u64;
        }
        Ok(frames)
    }

    fn parse(header: &[u8], offset: u64) -> Option<Self> {
        let (summed, checksum) = header.split_last_chunk()?;
        let (numbers, roots) = summed.strip_prefix(MAGIC)?.split_at(24);
        let (&[first, end, bytes], &[before, after]) = (numbers.as_chunks().0, roots.as_chunks().0)
        else {
            return None;
        };
        let [first, end, bytes] = [first, end, bytes].map(u64::from_be_bytes);
        let body_bytes = usize::try_from(bytes).ok().filter(|bytes| *bytes <= BODY_MAX)?;
        let is_valid = crc32c::crc32c(summed) == u32::from_be_bytes(*checksum) && first < end;
        is_valid.then_some(Self { first, end, before, after, offset, body_bytes })
    }

    /// Reads the frame's audit leaves. Returns `None` if they are unreadable or do not match the
    /// Merkle roots in the header.
    pub(super) fn read(&self, file: &dyn DataFile, segment: u64) -> Option<LeafBatch> {
        let mut body = vec![0; self.body_bytes];
        file.read_exact_at(&mut body, self.offset + HEADER_BYTES as u64).ok()?;
        let size = self.first.checked_sub(segment)?;
        let (hashes, leaves) = body.split_at_checked(32 * size.count_ones() as usize)?;
        let before = Frontier::new(size, hashes.as_chunks().0.to_vec())?;
        let batch = LeafBatch { first: self.first, before, bundle: leaves.to_vec() };
        let roots = (batch.before.root(), batch.tree_before(self.end).root());
        (bundle::is_complete(leaves)
            && batch.end() == self.end
            && roots == (self.before, self.after))
            .then_some(batch)
    }

    /// Returns the file offset just past this frame.
    pub(super) fn end_offset(&self) -> u64 {
        self.offset + (HEADER_BYTES + self.body_bytes) as u64
    }
}
