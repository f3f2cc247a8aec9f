//! The snapshot file format.
//!
//! ```text
//! "SRSNAP01"  then blocks:  kind u8 | length u32 | crc32c of kind, length and body u32 | body
//! header      cluster, lineage, last log id, membership
//! chunk ...   records in the order of their keys
//! footer      how many records and bytes, the digest of their set, SHA-256 of the file up to here
//! ```
//!
//! `lineage` is an ID that the cluster keeps across restores. Numbers are little-endian. Each body
//! is a version byte followed by postcard. A file is invalid if the footer is missing or is
//! followed by more data.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::mpsc::sync_channel;

use model::Record;
use model_types::{ClusterId, Lineage};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use wal::{DataFile, Files};

use crate::storage::codec::{decode, encode};
use crate::storage::digest::DigestKey;
use crate::storage::files::{FileReader, FileWriter, corruption_error};
use crate::storage::raft_format;
use crate::storage::state_meta::StateMeta;
use crate::types::{SnapshotMeta, index_of, term_of};

const MAGIC: &[u8; 8] = b"SRSNAP01";
const HEADER: u8 = 1;
const CHUNK: u8 = 2;
const FOOTER: u8 = 3;

const HEAD_BYTES: usize = 9;

/// How many chunks the reading thread may queue for the thread that computes the digest.
const CHUNKS_AHEAD: usize = 16;

/// Records in the order of their keys.
pub(crate) type Chunk = Vec<Record>;

/// The number of records per chunk. Looking up one record reads its whole chunk.
pub(crate) const CHUNK_RECORDS: usize = 64;

/// The maximum size of a block in a snapshot file. A larger length indicates corruption, because a
/// block holds at most 64 records of a few KiB each.
const BLOCK_BYTES_MAX: u32 = 64 << 20;

/// An index entry with a chunk's first key and file position, so that a lookup reads only that
/// chunk.
#[derive(Clone, Debug)]
pub(crate) struct ChunkLocation {
    pub(crate) first: Box<[u8]>,
    pub(crate) offset: u64,
    pub(crate) length: u32,
    /// The number of records before the chunk.
    pub(crate) ordinal: u64,
}

/// The chunk index and record totals, collected while verifying a snapshot.
#[derive(Debug, Default)]
pub(crate) struct SnapshotIndex {
    /// One index entry per chunk, in key order.
    pub(crate) chunks: Vec<ChunkLocation>,
    /// The digest, count and total size of the snapshot's records. The log position and membership
    /// in this `StateMeta` are unset.
    pub(crate) totals: StateMeta,
    last: Vec<u8>,
}

/// The cluster that a snapshot belongs to.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct SnapshotOrigin {
    pub(crate) cluster: ClusterId,
    pub(crate) lineage: Lineage,
}

#[derive(Deserialize, Serialize)]
struct Header {
    origin: SnapshotOrigin,
    #[serde(with = "raft_format")]
    meta: SnapshotMeta,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Footer {
    records: u64,
    bytes: u64,
    digest: [u8; 32],
    sha256: [u8; 32],
}

impl Footer {
    pub(crate) fn matches(&self, state_meta: &StateMeta) -> bool {
        (self.records, self.bytes) == (state_meta.records, state_meta.bytes)
            && self.digest == state_meta.digest.to_bytes()
    }
}

pub(crate) struct SnapshotWriter {
    file: FileWriter,
    hash: Sha256,
    key: DigestKey,
    totals: StateMeta,
}

impl SnapshotWriter {
    pub(crate) fn create(
        files: &dyn Files,
        path: &Path,
        origin: SnapshotOrigin,
        meta: &SnapshotMeta,
    ) -> io::Result<Self> {
        let mut file = FileWriter::create(files, path)?;
        file.write_all(MAGIC)?;
        let (hash, key) = (Sha256::new_with_prefix(MAGIC), DigestKey::new(&origin.lineage.0));
        let mut writer = Self { file, hash, key, totals: StateMeta::default() };
        writer.block(HEADER, &encode(&Header { origin, meta: meta.clone() }))?;
        Ok(writer)
    }

    /// Appends records, which must be in ascending key order.
    pub(crate) fn records(&mut self, records: &[Record]) -> io::Result<()> {
        for chunk in records.chunks(CHUNK_RECORDS) {
            for (name, value) in chunk {
                self.totals.update_totals(&self.key, name, None, Some(value));
            }
            self.block(CHUNK, &encode(&chunk))?;
        }
        Ok(())
    }

    /// Returns the digest, count and total size of the records written so far. The log position and
    /// membership in the result are unset.
    pub(crate) fn totals(&self) -> &StateMeta {
        &self.totals
    }

    /// Writes the footer and syncs the file's contents, but not its directory entry.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        let footer = Footer {
            records: self.totals.records,
            bytes: self.totals.bytes,
            digest: self.totals.digest.to_bytes(),
            sha256: self.hash.clone().finalize().into(),
        };
        self.block(FOOTER, &encode(&footer))?;
        self.file.finish()
    }

    fn block(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        let length = u32::try_from(body.len()).map_err(io::Error::other)?;
        let head = head(kind, length, body);
        self.hash.update(head);
        self.hash.update(body);
        self.file.write_all(&head)?;
        self.file.write_all(body)
    }
}

/// Reads and verifies a snapshot sequentially. The snapshot is known to be intact only after the
/// footer has been read.
#[derive(Debug)]
pub(crate) struct SnapshotReader<R = BufReader<FileReader>> {
    source: R,
    hash: Sha256,
    origin: SnapshotOrigin,
    meta: SnapshotMeta,
    /// The last key read, used to check that keys ascend.
    last: Vec<u8>,
    footer: Option<Footer>,
    /// The file offset of the next block.
    offset: u64,
}

impl SnapshotReader {
    pub(crate) fn open(files: &dyn Files, path: &Path, origin: SnapshotOrigin) -> io::Result<Self> {
        let reader = Self::new(FileReader::buffered(files, path)?)?;
        if reader.origin != origin {
            return Err(corruption_error("the snapshot belongs to another cluster"));
        }
        Ok(reader)
    }
}

impl<R: Read> SnapshotReader<R> {
    /// Reads a snapshot's header, without checking which cluster it belongs to. `source` should be
    /// buffered.
    pub(crate) fn new(mut source: R) -> io::Result<Self> {
        let mut magic = [0; 8];
        source.read_exact(&mut magic)?;
        if let [b'S', b'R', b'S', b'N', b'A', b'P', version @ ..] = magic
            && version.iter().all(u8::is_ascii_digit)
            && version > *b"01"
        {
            let version = String::from_utf8_lossy(&version).into_owned();
            let description =
                format!("it is a snapshot of format {version}, this program reads format 01");
            return Err(io::Error::new(io::ErrorKind::Unsupported, description));
        }
        if magic != *MAGIC {
            return Err(corruption_error("the file is not a snapshot in a supported format"));
        }
        let mut hash = Sha256::new_with_prefix(MAGIC);
        let (HEADER, body) = block(&mut source, &mut hash)? else {
            return Err(corruption_error("the snapshot header is missing"));
        };
        let Header { origin, meta } = decode(&body)?;
        let at = (MAGIC.len() + HEAD_BYTES + body.len()) as u64;
        Ok(Self { source, hash, origin, meta, last: Vec::new(), footer: None, offset: at })
    }

    pub(crate) fn origin(&self) -> SnapshotOrigin {
        self.origin
    }

    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Returns the footer, or `None` until all chunks have been read.
    pub(crate) fn footer(&self) -> Option<&Footer> {
        self.footer.as_ref()
    }

    /// Reads the next chunk of the snapshot without decoding it, and returns its file offset and
    /// bytes.
    fn next_body(&mut self) -> io::Result<Option<(u64, Vec<u8>)>> {
        if self.footer.is_some() {
            return Ok(None);
        }
        let sha256: [u8; 32] = self.hash.clone().finalize().into();
        let offset = self.offset;
        let (kind, body) = block(&mut self.source, &mut self.hash)?;
        self.offset += (HEAD_BYTES + body.len()) as u64;
        match (kind, body) {
            (CHUNK, body) => Ok(Some((offset, body))),
            (FOOTER, body) => {
                let footer: Footer = decode(&body)?;
                if footer.sha256 != sha256 {
                    return Err(corruption_error("the snapshot's hash does not match"));
                }
                if self.source.read(&mut [0])? != 0 {
                    return Err(corruption_error("the snapshot has trailing bytes"));
                }
                self.footer = Some(footer);
                Ok(None)
            }
            _ => Err(corruption_error("the snapshot has a block of an unknown kind")),
        }
    }

    /// Reads the next chunk of records, checking that their keys ascend.
    pub(crate) fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        let Some((_, body)) = self.next_body()? else { return Ok(None) };
        let chunk: Chunk = decode(&body)?;
        chunk.iter().try_for_each(|(name, _)| check_key_order(&mut self.last, name))?;
        Ok(Some(chunk))
    }
}

/// Checks that keys strictly ascend, since a duplicate would be counted twice but stored once. Also
/// rejects keys that start with a zero byte, which are reserved for metadata.
fn check_key_order(last: &mut Vec<u8>, name: &[u8]) -> io::Result<()> {
    if *name <= **last || name[0] == 0 {
        return Err(corruption_error("the snapshot's records are out of order"));
    }
    last.clear();
    last.extend_from_slice(name);
    Ok(())
}

fn block(source: &mut impl Read, hash: &mut Sha256) -> io::Result<(u8, Vec<u8>)> {
    let mut head_read = [0; HEAD_BYTES];
    source.read_exact(&mut head_read)?;
    let length = u32::from_le_bytes(head_read[1..5].try_into().expect("the slice has four bytes"));
    if length > BLOCK_BYTES_MAX {
        return Err(corruption_error("a block is too long"));
    }
    let mut body = vec![0; length as usize];
    source.read_exact(&mut body)?;
    if head(head_read[0], length, &body) != head_read {
        return Err(corruption_error("a checksum does not match"));
    }
    hash.update(head_read);
    hash.update(&body);
    Ok((head_read[0], body))
}

/// Reads and verifies a whole snapshot file. Returns its Raft metadata and an index of its chunks
/// of records.
pub(crate) fn verify(
    files: &dyn Files,
    path: &Path,
    origin: SnapshotOrigin,
    key: &DigestKey,
) -> io::Result<(SnapshotMeta, SnapshotIndex)> {
    let mut reader = SnapshotReader::open(files, path, origin)?;
    // Use two threads, because hashing the file and computing the record digest take about equally
    // long.
    let contents = std::thread::scope(|scope| {
        let (sender, receiver) = sync_channel::<(u64, Vec<u8>)>(CHUNKS_AHEAD);
        let summing = std::thread::Builder::new().spawn_scoped(scope, move || {
            let mut contents = SnapshotIndex::default();
            receiver.iter().try_for_each(|(offset, body)| contents.add(key, offset, &body))?;
            Ok::<_, io::Error>(contents)
        })?;
        let read = loop {
            match reader.next_body() {
                Ok(Some(body)) => {
                    // Sending fails if the digest thread has found corruption. Its error is
                    // returned below.
                    if sender.send(body).is_err() {
                        break Ok(());
                    }
                }
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        drop(sender);
        let summed = summing.join().map_err(|_| io::Error::other("the digest thread panicked"))?;
        read.and(summed)
    })?;
    if !reader.footer().is_some_and(|footer| footer.matches(&contents.totals)) {
        return Err(corruption_error("its records do not match its digest"));
    }
    Ok((reader.meta, contents))
}

impl SnapshotIndex {
    fn add(&mut self, key: &DigestKey, offset: u64, body: &[u8]) -> io::Result<()> {
        let ordinal = self.totals.records;
        let mut first = None;
        for record in records(body) {
            let (name, value) = record?;
            check_key_order(&mut self.last, name)?;
            first.get_or_insert(name);
            self.totals.update_totals(key, name, None, Some(value));
        }
        if let Some(first) = first {
            let length = u32::try_from(body.len()).map_err(io::Error::other)?;
            self.chunks.push(ChunkLocation { first: first.into(), offset, length, ordinal });
        }
        Ok(())
    }
}

/// Reads one chunk of records from a snapshot file and verifies its checksum.
pub(crate) fn read_chunk(file: &dyn DataFile, location: &ChunkLocation) -> io::Result<Vec<u8>> {
    let mut block = vec![0; HEAD_BYTES + location.length as usize];
    file.read_exact_at(&mut block, location.offset)?;
    let body = block.split_off(HEAD_BYTES);
    if block != head(CHUNK, location.length, &body) {
        return Err(corruption_error("a checksum does not match"));
    }
    Ok(body)
}

/// Rereads and verifies a snapshot's header and footer.
pub(crate) fn verify_header_and_footer(
    files: &dyn Files,
    path: &Path,
    origin: SnapshotOrigin,
    contents: &SnapshotIndex,
) -> io::Result<()> {
    let reader = SnapshotReader::open(files, path, origin)?;
    let after =
        |location: &ChunkLocation| location.offset + HEAD_BYTES as u64 + u64::from(location.length);
    let mut end = reader.source.into_inner();
    end.skip_to(contents.chunks.last().map_or(reader.offset, after));
    let (FOOTER, body) = block(&mut end, &mut Sha256::new())? else {
        return Err(corruption_error("the snapshot footer is missing"));
    };
    let footer: Footer = decode(&body)?;
    if !footer.matches(&contents.totals) || end.read(&mut [0])? != 0 {
        return Err(corruption_error("the snapshot footer does not match the records"));
    }
    Ok(())
}

/// Iterates over the keys and values in a postcard-encoded chunk without copying them.
pub(crate) fn records(body: &[u8]) -> RecordIter<'_> {
    let mut rest = body;
    let remaining = match take(&mut rest, 1) {
        Some([crate::storage::codec::FORMAT]) => take_length(&mut rest),
        _ => None,
    };
    RecordIter { rest, remaining }
}

pub(crate) struct RecordIter<'a> {
    rest: &'a [u8],
    /// The number of records left in the chunk, or `None` if the chunk is corrupt.
    remaining: Option<usize>,
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = io::Result<(&'a [u8], &'a [u8])>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.remaining == Some(0) && self.rest.is_empty() {
            return None;
        }
        let mut part = || {
            let length = take_length(&mut self.rest)?;
            take(&mut self.rest, length)
        };
        let record = self
            .remaining
            .filter(|remaining| *remaining > 0)
            .and_then(|_| Some((part()?, part()?)));
        self.remaining =
            record.and(self.remaining).map_or(Some(0), |remaining| Some(remaining - 1));
        if record.is_none() {
            self.rest = &[];
        }
        Some(record.ok_or_else(|| corruption_error("a chunk is malformed")))
    }
}

fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(count)?;
    *bytes = rest;
    Some(taken)
}

/// A varint as postcard writes it: seven bits per byte, lowest first.
fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    let mut length = 0;
    for shift in (0..=28).step_by(7) {
        let [byte] = take(bytes, 1)? else { return None };
        length |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(length);
        }
    }
    None
}

/// The largest size that a snapshot of this state can have.
pub(crate) fn size_estimate(state_meta: &StateMeta) -> u64 {
    const PER_RECORD: u64 = 16;
    const HEAD: u64 = 64 << 10;
    HEAD + state_meta.bytes + PER_RECORD * state_meta.records
}

/// `<index>-<term>.snapshot`. Sorting by name sorts by index.
pub(crate) fn file_name(meta: &SnapshotMeta) -> String {
    let index = index_of(meta.last_log_id.as_ref());
    let term = term_of(meta.last_log_id.as_ref());
    format!("{index:020}-{term:020}.snapshot")
}

fn head(kind: u8, length: u32, body: &[u8]) -> [u8; HEAD_BYTES] {
    let mut head = [0; HEAD_BYTES];
    head[0] = kind;
    head[1..5].copy_from_slice(&length.to_le_bytes());
    let crc = crc32c::crc32c_append(crc32c::crc32c(&head[..5]), body);
    head[5..].copy_from_slice(&crc.to_le_bytes());
    head
}
