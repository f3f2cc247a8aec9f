//! The leaves of one segment outside any replica, as they are kept beside backups.
//!
//! ```text
//! magic 8 | for each stretch, the newest first: its length 4, a format byte, postcard
//! ```
//!
//! An archive proves nothing by itself. It is believed as far as it hashes to the records of a backup.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;

use merkle_log::{Hash, Subtree};
use model::{AuditHead, Records};

use crate::audit_files::AuditFiles;
use crate::codec::{decode, encode};
use crate::files::damaged;
use crate::leaves::{Stretch, root_in};

const MAGIC: [u8; 8] = *b"SRARCH\x00\x01";
const STRETCH_MAX: u32 = 2 << 20;

/// Fails if the node lacks any of these leaves.
pub fn write(files: &AuditFiles, leaves: Range<u64>, target: &mut impl Write) -> io::Result<()> {
    target.write_all(&MAGIC)?;
    for stretch in files.stretches(leaves).rev() {
        let bytes = encode(&stretch.map_err(io::Error::other)?);
        target.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
        target.write_all(&bytes)?;
    }
    Ok(())
}

/// The verified stretches of an archive, the newest first, without the leaves that came after the backup.
/// None if the archive ends before the backup does: nothing would vouch for them.
#[derive(Debug)]
pub struct Reader<R> {
    source: BufReader<R>,
    /// What is still to come, and the root of the segment's tree behind it.
    left: Range<u64>,
    root: Option<Hash>,
}

impl<R: Read> Reader<R> {
    /// `first` is the first leaf of the segment.
    pub fn new(
        mut source: R,
        first: u64,
        head: &AuditHead,
        records: &impl Records,
    ) -> io::Result<Self> {
        let mut magic = [0; 8];
        source.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(damaged("it is no archive of an audit log"));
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

    /// All stretches, the oldest first, without comparing them with the backup. They must not enter a replica.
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
