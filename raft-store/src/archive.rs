//! Archive files, each of which stores one segment of the audit log next to the backups.
//!
//! ```text
//! magic 8 | for each batch of leaves, newest first: its length 4, a format byte, postcard
//! ```
//!
//! An archive is not self-authenticating. Its leaves are trusted only if they match the Merkle
//! hashes stored in a backup.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;

use merkle_log::{Hash, Subtree};
use model::{AuditHead, Records};

use crate::audit_files::AuditFiles;
use crate::leaves::{Stretch, root_in};
use crate::storage::codec::{decode, encode};
use crate::storage::files::damaged;

const MAGIC: [u8; 8] = *b"SRARCH\x00\x01";
const STRETCH_MAX: u32 = 2 << 20;

/// Writes a range of audit leaves as an archive. Fails if this node lacks any of them.
pub fn write(files: &AuditFiles, leaves: Range<u64>, target: &mut impl Write) -> io::Result<()> {
    target.write_all(&MAGIC)?;
    for stretch in files.stretches(leaves).rev() {
        let bytes = encode(&stretch.map_err(io::Error::other)?);
        target.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
        target.write_all(&bytes)?;
    }
    Ok(())
}

/// Iterates over the verified leaf batches of an archive, newest first, skipping leaves that are
/// newer than the backup.
///
/// Yields nothing if the archive ends before the backup's part of the segment does, because there
/// is then no trusted hash to verify against.
#[derive(Debug)]
pub struct Reader<R> {
    source: BufReader<R>,
    /// The leaves still to be read. `root` is the segment's Merkle root at the end of this range.
    left: Range<u64>,
    root: Option<Hash>,
}

impl<R: Read> Reader<R> {
    /// Opens the archive of the segment that starts at leaf `first`. The backup's `head` and
    /// `records` supply the trusted hashes.
    pub fn new(
        mut source: R,
        first: u64,
        head: &AuditHead,
        records: &impl Records,
    ) -> io::Result<Self> {
        let mut magic = [0; 8];
        source.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(damaged("the file is not an audit log archive"));
        }
        let segment = Subtree { level: head.segment_level, index: first >> head.segment_level };
        let (Range { start, end }, size) = (segment.leaves(), head.tree.size());
        let root = if end <= size {
            root_in(records, segment)
        } else {
            Some(head.tree.below(segment.level).root())
        };
        Ok(Self { source: BufReader::new(source), left: start..end.min(size), root })
    }

    /// Returns all leaf batches, oldest first, without verifying them against the backup. They must
    /// not be stored in a replica.
    pub fn unverified(mut self) -> io::Result<Vec<Stretch>> {
        let mut stretches = Vec::new();
        while !self.source.fill_buf()?.is_empty() {
            stretches.push(self.read()?);
        }
        stretches.reverse();
        Ok(stretches)
    }

    fn verified(&mut self) -> io::Result<Option<Stretch>> {
        while !self.source.fill_buf()?.is_empty() {
            let stretch = self.read()?;
            if stretch.first >= self.left.end {
                continue;
            }
            if stretch.end() < self.left.end {
                break;
            }
            let stretch = stretch.within(&self.left);
            if stretch.before.size() != stretch.first - self.left.start
                || Some(stretch.tree_before(self.left.end).root()) != self.root
            {
                return Err(damaged("its leaves do not hash to the audit log of this backup"));
            }
            (self.left.end, self.root) = (stretch.first, Some(stretch.before.root()));
            return Ok(Some(stretch));
        }
        Ok(None)
    }

    fn read(&mut self) -> io::Result<Stretch> {
        let mut length = [0; 4];
        self.source.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length).min(STRETCH_MAX) as usize];
        self.source.read_exact(&mut bytes)?;
        decode(&bytes)
    }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = io::Result<Stretch>;

    fn next(&mut self) -> Option<Self::Item> {
        self.verified().transpose()
    }
}
