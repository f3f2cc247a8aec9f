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
use crate::leaves::{LeafBatch, stored_root};
use crate::storage::codec::{decode, encode};
use crate::storage::files::corruption_error;

const MAGIC: [u8; 8] = *b"SRARCH\x00\x01";
const BATCH_BYTES_MAX: u32 = 2 << 20;

/// Writes a range of audit leaves as an archive. Fails if this node lacks any of them.
pub fn write(files: &AuditFiles, leaves: Range<u64>, target: &mut impl Write) -> io::Result<()> {
    target.write_all(&MAGIC)?;
    for batch in files.batches(leaves).rev() {
        let bytes = encode(&batch.map_err(io::Error::other)?);
        target.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
        target.write_all(&bytes)?;
    }
    Ok(())
}

/// Reads an archived segment of the audit log in batches, newest first, and verifies them against a
/// Merkle root stored in a backup. Leaves added after the backup was taken are skipped.
///
/// Verification works backwards from the last leaf under that root, so the reader yields nothing if
/// the archive ends before that leaf.
#[derive(Debug)]
pub struct ArchiveReader<R> {
    source: BufReader<R>,
    /// The indexes of the audit leaves still to be read. The `root` field is the Merkle root that
    /// these leaves must hash to.
    remaining: Range<u64>,
    root: Option<Hash>,
}

impl<R: Read> ArchiveReader<R> {
    /// Opens the archive of the audit log segment that starts at leaf index `first`. `head` and
    /// `records` come from a backup, and supply the Merkle root that the archive must match.
    pub fn new(
        mut source: R,
        first: u64,
        head: &AuditHead,
        records: &impl Records,
    ) -> io::Result<Self> {
        let mut magic = [0; 8];
        source.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(corruption_error("the file is not an audit log archive"));
        }
        let segment = Subtree { level: head.segment_level, index: first >> head.segment_level };
        let (Range { start, end }, size) = (segment.leaves(), head.tree.size());
        let root = if end <= size {
            stored_root(records, segment)
        } else {
            Some(head.tree.below(segment.level).root())
        };
        Ok(Self { source: BufReader::new(source), remaining: start..end.min(size), root })
    }

    /// Returns all batches of audit leaves in the archive, oldest first, without checking their
    /// Merkle hashes. They could be forged, so they must not be stored in a replica.
    pub fn unverified(mut self) -> io::Result<Vec<LeafBatch>> {
        let mut batches = Vec::new();
        while !self.source.fill_buf()?.is_empty() {
            batches.push(self.read()?);
        }
        batches.reverse();
        Ok(batches)
    }

    fn next_verified(&mut self) -> io::Result<Option<LeafBatch>> {
        while !self.source.fill_buf()?.is_empty() {
            let batch = self.read()?;
            if batch.first >= self.remaining.end {
                continue;
            }
            if batch.end() < self.remaining.end {
                break;
            }
            let batch = batch.within(&self.remaining);
            if batch.before.size() != batch.first - self.remaining.start
                || Some(batch.tree_before(self.remaining.end).root()) != self.root
            {
                return Err(corruption_error(
                    "its leaves do not hash to the audit log of this backup",
                ));
            }
            (self.remaining.end, self.root) = (batch.first, Some(batch.before.root()));
            return Ok(Some(batch));
        }
        Ok(None)
    }

    fn read(&mut self) -> io::Result<LeafBatch> {
        let mut length = [0; 4];
        self.source.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length).min(BATCH_BYTES_MAX) as usize];
        self.source.read_exact(&mut bytes)?;
        decode(&bytes)
    }
}

impl<R: Read> Iterator for ArchiveReader<R> {
    type Item = io::Result<LeafBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_verified().transpose()
    }
}
