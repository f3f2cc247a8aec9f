//! Archive files, each of which stores consecutive leaves of one audit log segment next to the
//! backups.
//!
//! ```text
//! magic 8 | in version 2, a block with a checkpoint | a block for each batch, newest first
//! block:  its length 4, a format byte, postcard
//! ```
//!
//! Anyone who has the backup's public key can write an archive. Its leaves are trusted only if they
//! match the Merkle hashes in a backup, or a checkpoint that the backup's log key has signed.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;

use merkle_log::{Hash, Subtree, bundle};
use model::{AuditHead, Records, SignedHead};

use crate::audit_files::AuditFiles;
use crate::leaves::{BUNDLE_BYTES_MAX, LeafBatch, stored_root};
use crate::storage::codec::{decode, encode};
use crate::storage::files::corruption_error;

const MAGIC: [u8; 8] = *b"SRARCH\x00\x01";
const MAGIC_WITH_CHECKPOINT: [u8; 8] = *b"SRARCH\x00\x02";
const BLOCK_BYTES_MAX: u32 = 2 << 20;

/// Writes a range of audit leaves as an archive. Fails if this node lacks any of them.
pub fn write(
    files: &AuditFiles,
    leaves: Range<u64>,
    checkpoint: Option<&SignedHead>,
    target: &mut impl Write,
) -> io::Result<()> {
    match checkpoint {
        Some(checkpoint) => {
            target.write_all(&MAGIC_WITH_CHECKPOINT)?;
            write_block(&encode(checkpoint), target)?;
        }
        None => target.write_all(&MAGIC)?,
    }
    for batch in files.batches(leaves).rev() {
        write_block(&encode(&batch.map_err(io::Error::other)?), target)?;
    }
    Ok(())
}

/// The contents of an archive. They are well formed, but may be forged.
#[derive(Debug)]
pub struct Archive {
    pub checkpoint: Option<SignedHead>,
    /// Consecutive batches, newest first.
    pub batches: Vec<LeafBatch>,
}

impl Archive {
    /// Reads an archive that may have only `leaves`. The caller must limit the size of `source`.
    pub fn read(source: impl Read, leaves: &Range<u64>) -> io::Result<Self> {
        let mut source = BufReader::new(source);
        let mut magic = [0; 8];
        source.read_exact(&mut magic)?;
        let checkpoint = match magic {
            MAGIC => None,
            MAGIC_WITH_CHECKPOINT => Some(decode(&read_block(&mut source)?)?),
            _ => return Err(corruption_error("the file is not an audit log archive")),
        };
        let mut batches: Vec<LeafBatch> = Vec::new();
        while !source.fill_buf()?.is_empty() {
            let batch: LeafBatch = decode(&read_block(&mut source)?)?;
            let is_well_formed = leaves.contains(&batch.first)
                && (batch.first + 1..=leaves.end).contains(&batch.end())
                && batches.last().is_none_or(|newer| newer.first == batch.end())
                && batch.bundle.len() <= BUNDLE_BYTES_MAX
                && bundle::is_complete(&batch.bundle);
            if !is_well_formed {
                return Err(corruption_error("its leaves are not those that its name states"));
            }
            batches.push(batch);
        }
        Ok(Self { checkpoint, batches })
    }
}

/// Verifies the leaves of one segment against a Merkle root in a backup. It works backwards from the
/// last leaf under that root, so it cannot verify the leaves before a missing one.
#[derive(Debug)]
pub struct SegmentVerifier {
    remaining: Range<u64>,
    /// The Merkle root that the remaining leaves must hash to.
    root: Option<Hash>,
}

impl SegmentVerifier {
    /// Starts at the end of the segment that has `leaf`. `head` and `records` come from a backup.
    pub fn new(leaf: u64, head: &AuditHead, records: &impl Records) -> Self {
        let segment = Subtree { level: head.segment_level, index: leaf >> head.segment_level };
        let Range { start, end } = segment.leaves();
        let size = head.tree.size();
        let root = if end <= size {
            stored_root(records, segment)
        } else {
            Some(head.tree.below(segment.level).root())
        };
        Self { remaining: start..end.min(size), root }
    }

    /// Returns the indexes of the leaves that are not verified yet.
    pub fn remaining(&self) -> Range<u64> {
        self.remaining.clone()
    }

    /// Returns the verified part of `batch`, or `None` if it lacks the last remaining leaf.
    pub fn accept(&mut self, batch: &LeafBatch) -> io::Result<Option<LeafBatch>> {
        if !self.remaining.contains(&batch.first) || batch.end() < self.remaining.end {
            return Ok(None);
        }
        let batch = batch.clone().within(&self.remaining);
        if batch.before.size() != batch.first - self.remaining.start
            || Some(batch.tree_before(self.remaining.end).root()) != self.root
        {
            return Err(corruption_error("its leaves do not hash to the audit log of this backup"));
        }
        self.remaining.end = batch.first;
        self.root = Some(batch.before.root());
        Ok(Some(batch))
    }
}

fn write_block(bytes: &[u8], target: &mut impl Write) -> io::Result<()> {
    target.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
    target.write_all(bytes)
}

fn read_block(source: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    source.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length).min(BLOCK_BYTES_MAX) as usize];
    source.read_exact(&mut bytes)?;
    Ok(bytes)
}
