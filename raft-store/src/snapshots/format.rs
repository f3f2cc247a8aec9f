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

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use model::Record;
use model_types::{ClusterId, Lineage};
use serde::{Deserialize, Serialize};
use wal::{DataFile, Files};

use crate::snapshots::chunk::{CHUNK_RECORDS, ChunkLocation, encode_chunk, records};
use crate::storage::codec::{decode, encode};
use crate::storage::digest::{DigestKey, SetDigest};
use crate::storage::files::{FileReader, FileWriter, corruption_error};
use crate::storage::raft_format;
use crate::storage::state_meta::StateMeta;
use crate::types::{SnapshotMeta, index_of, term_of};

const MAGIC: &[u8; 8] = b"SRSNAP01";
const HEADER: u8 = 1;
const CHUNK: u8 = 2;
const FOOTER: u8 = 3;

const HEAD_BYTES: usize = 9;

/// How many chunks may wait for the thread that computes the digest.
const CHUNKS_AHEAD: usize = 16;

/// The maximum size of a block in a snapshot file. A larger length indicates corruption, because a
/// block holds at most 64 records of a few KiB each.
const BLOCK_BYTES_MAX: u32 = 64 << 20;

/// The chunk index and the footer of a snapshot, collected while writing or verifying it.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct SnapshotIndex {
    /// One index entry per chunk, in key order.
    pub(crate) chunks: Vec<ChunkLocation>,
    footer: Footer,
    /// Whether this process computed the index from the records, instead of loading it.
    #[serde(skip)]
    pub(crate) is_computed: bool,
}

impl SnapshotIndex {
    /// Returns the digest, count and total size of the snapshot's records. The log position and
    /// membership in the result are unset.
    pub(crate) fn totals(&self) -> StateMeta {
        let Footer { records, bytes, digest, .. } = self.footer;
        StateMeta { digest: SetDigest::from_bytes(digest), records, bytes, ..StateMeta::default() }
    }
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

#[derive(Debug, Default, Deserialize, PartialEq, Serialize)]
struct Footer {
    records: u64,
    bytes: u64,
    digest: [u8; 32],
    sha256: [u8; 32],
}

struct Block {
    kind: u8,
    length: u32,
    checksum: u32,
    body: Vec<u8>,
}

impl Block {
    fn new(kind: u8, body: Vec<u8>) -> io::Result<Self> {
        let length = u32::try_from(body.len()).ok().filter(|length| *length <= BLOCK_BYTES_MAX);
        let length = length.ok_or_else(|| corruption_error("a block is too long"))?;
        let mut block = Self { kind, length, checksum: 0, body };
        block.checksum = crc32c::crc32c_append(crc32c::crc32c(&block.head()[..5]), &block.body);
        Ok(block)
    }

    /// Reads a block and verifies its checksum.
    fn read(source: &mut dyn Read) -> io::Result<Self> {
        let mut head = [0; HEAD_BYTES];
        source.read_exact(&mut head)?;
        let length = u32::from_le_bytes(head[1..5].try_into().expect("the slice has four bytes"));
        if length > BLOCK_BYTES_MAX {
            return Err(corruption_error("a block is too long"));
        }
        let mut body = vec![0; length as usize];
        source.read_exact(&mut body)?;
        Self::verified(head, body)
    }

    fn verified(head: [u8; HEAD_BYTES], body: Vec<u8>) -> io::Result<Self> {
        let block = Self::new(head[0], body)?;
        if block.head() == head {
            Ok(block)
        } else {
            Err(corruption_error("a checksum does not match"))
        }
    }

    fn write(&self, target: &mut dyn Write) -> io::Result<()> {
        target.write_all(&self.head())?;
        target.write_all(&self.body)
    }

    fn head(&self) -> [u8; HEAD_BYTES] {
        let mut head = [self.kind; HEAD_BYTES];
        head[1..5].copy_from_slice(&self.length.to_le_bytes());
        head[5..].copy_from_slice(&self.checksum.to_le_bytes());
        head
    }
}

/// The length and the hash of the part of a file that has been read or written.
struct FilePrefix {
    bytes: u64,
    hash: Context,
}

impl FilePrefix {
    fn new(header: &Block) -> Self {
        let mut prefix = Self { bytes: MAGIC.len() as u64, hash: Context::new(&SHA256) };
        prefix.hash.update(MAGIC);
        prefix.add(header);
        prefix
    }

    /// Adds the next block, and returns its offset.
    fn add(&mut self, block: &Block) -> u64 {
        self.hash.update(&block.head());
        self.hash.update(&block.body);
        let offset = self.bytes;
        self.bytes += (HEAD_BYTES + block.body.len()) as u64;
        offset
    }
}

struct IndexBuilder {
    key: DigestKey,
    chunks: Vec<ChunkLocation>,
    totals: StateMeta,
    last_key: Vec<u8>,
}

impl IndexBuilder {
    fn new(origin: SnapshotOrigin) -> Self {
        let key = DigestKey::new(&origin.lineage.0);
        Self { key, chunks: Vec::new(), totals: StateMeta::default(), last_key: Vec::new() }
    }

    fn add(&mut self, offset: u64, chunk: &Block) -> io::Result<()> {
        let ordinal = self.totals.records;
        let mut first = None;
        for record in records(&chunk.body) {
            let (name, value) = record?;
            // A duplicate key would be counted twice but stored once. Keys that start with a zero
            // byte are reserved for metadata.
            if *name <= *self.last_key || name[0] == 0 {
                return Err(corruption_error("the snapshot's records are out of order"));
            }
            name.clone_into(&mut self.last_key);
            first.get_or_insert(name);
            self.totals.update_totals(&self.key, name, None, Some(value));
        }
        let first = first.ok_or_else(|| corruption_error("a chunk is empty"))?.into();
        let Block { length, checksum, .. } = *chunk;
        self.chunks.push(ChunkLocation { first, offset, length, checksum, ordinal });
        Ok(())
    }

    fn finish(self, file: FilePrefix) -> SnapshotIndex {
        let footer = Footer {
            records: self.totals.records,
            bytes: self.totals.bytes,
            digest: self.totals.digest.to_bytes(),
            sha256: file.hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"),
        };
        SnapshotIndex { chunks: self.chunks, footer, is_computed: true }
    }
}

/// Runs an [`IndexBuilder`] on a second thread, because the digest of the records takes about as
/// long as all other work on the file. The thread ends when this value is dropped.
struct IndexThread {
    chunks: Option<SyncSender<(u64, Block)>>,
    thread: Option<JoinHandle<io::Result<IndexBuilder>>>,
}

impl IndexThread {
    fn start(origin: SnapshotOrigin) -> io::Result<Self> {
        let (chunks, receiver) = sync_channel::<(u64, Block)>(CHUNKS_AHEAD);
        let thread =
            std::thread::Builder::new().name("snapshot-index".into()).spawn(move || {
                let mut index = IndexBuilder::new(origin);
                receiver.into_iter().try_for_each(|(offset, chunk)| index.add(offset, &chunk))?;
                Ok(index)
            })?;
        Ok(Self { chunks: Some(chunks), thread: Some(thread) })
    }

    fn add(&self, offset: u64, chunk: Block) {
        if let Some(chunks) = &self.chunks {
            // Sending fails only if the thread has found corruption, which `finish` reports.
            let _ = chunks.send((offset, chunk));
        }
    }

    fn finish(mut self, file: FilePrefix) -> io::Result<SnapshotIndex> {
        let index = self.join().ok_or_else(|| io::Error::other("the digest thread panicked"))?;
        Ok(index?.finish(file))
    }

    fn join(&mut self) -> Option<io::Result<IndexBuilder>> {
        self.chunks = None;
        self.thread.take()?.join().ok()
    }
}

impl Drop for IndexThread {
    /// Joins the thread, because glibc's `pthread_detach` can crash on a thread that is just exiting.
    fn drop(&mut self) {
        self.join();
    }
}

/// Writes a snapshot, and builds its index on the way.
pub(crate) struct SnapshotWriter {
    file: FileWriter,
    written: FilePrefix,
    index: IndexThread,
}

impl SnapshotWriter {
    pub(crate) fn create(
        files: &dyn Files,
        path: &Path,
        origin: SnapshotOrigin,
        meta: &SnapshotMeta,
    ) -> io::Result<Self> {
        let mut file = FileWriter::create(files, path)?;
        let header = Block::new(HEADER, encode(&Header { origin, meta: meta.clone() }))?;
        file.write_all(MAGIC)?;
        header.write(&mut file)?;
        Ok(Self { file, written: FilePrefix::new(&header), index: IndexThread::start(origin)? })
    }

    /// Appends records, which must be in ascending key order.
    pub(crate) fn records(&mut self, records: &[Record]) -> io::Result<()> {
        for chunk in records.chunks(CHUNK_RECORDS) {
            let block = Block::new(CHUNK, encode_chunk(chunk))?;
            block.write(&mut self.file)?;
            self.index.add(self.written.add(&block), block);
        }
        Ok(())
    }

    /// Writes the footer and syncs the file's contents, but not its directory entry.
    pub(crate) fn finish(mut self) -> io::Result<SnapshotIndex> {
        let index = self.index.finish(self.written)?;
        Block::new(FOOTER, encode(&index.footer))?.write(&mut self.file)?;
        self.file.finish()?;
        Ok(index)
    }
}

/// Reads a snapshot sequentially.
pub(crate) struct SnapshotReader<'a> {
    source: &'a mut dyn Read,
    header: Block,
    pub(crate) origin: SnapshotOrigin,
    pub(crate) meta: SnapshotMeta,
}

impl<'a> SnapshotReader<'a> {
    /// Reads a snapshot's header, without checking which cluster it belongs to.
    pub(crate) fn new(source: &'a mut dyn Read) -> io::Result<Self> {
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
        let header = Block::read(source)?;
        if header.kind != HEADER {
            return Err(corruption_error("the snapshot header is missing"));
        }
        let Header { origin, meta } = decode(&header.body)?;
        Ok(Self { source, header, origin, meta })
    }

    /// Reads the header of a snapshot that must belong to `origin`.
    pub(crate) fn of_cluster(source: &'a mut dyn Read, origin: SnapshotOrigin) -> io::Result<Self> {
        let reader = Self::new(source)?;
        if reader.origin != origin {
            return Err(corruption_error("the snapshot belongs to another cluster"));
        }
        Ok(reader)
    }

    /// Reads and verifies the rest of the snapshot, and returns its index.
    pub(crate) fn verify(&mut self) -> io::Result<SnapshotIndex> {
        let mut file = FilePrefix::new(&self.header);
        let index = IndexThread::start(self.origin)?;
        let footer = loop {
            let block = Block::read(self.source)?;
            if block.kind != CHUNK {
                break block;
            }
            index.add(file.add(&block), block);
        };
        let index = index.finish(file)?;
        check_footer(&footer, &index, self.source)?;
        Ok(index)
    }

    /// Copies the whole snapshot. Compares it with its index, instead of hashing it again.
    pub(crate) fn copy_to(
        &mut self,
        index: &SnapshotIndex,
        target: &mut dyn Write,
    ) -> io::Result<()> {
        target.write_all(MAGIC)?;
        self.header.write(target)?;
        for location in &index.chunks {
            check_chunk(Block::read(self.source)?, location)?.write(target)?;
        }
        let footer = Block::read(self.source)?;
        check_footer(&footer, index, self.source)?;
        footer.write(target)
    }
}

/// Reads one chunk of records from a snapshot file, and verifies it against its index entry.
pub(crate) fn read_chunk(file: &dyn DataFile, location: &ChunkLocation) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; HEAD_BYTES + location.length as usize];
    file.read_exact_at(&mut bytes, location.offset)?;
    let head = *bytes.first_chunk().expect("the buffer includes the head");
    bytes.drain(..HEAD_BYTES);
    Ok(check_chunk(Block::verified(head, bytes)?, location)?.body)
}

fn check_chunk(block: Block, location: &ChunkLocation) -> io::Result<Block> {
    if (block.length, block.checksum) != (location.length, location.checksum) {
        return Err(corruption_error("a chunk does not match the snapshot's index"));
    }
    Ok(block)
}

/// Verifies a snapshot's header, and that the file ends with the footer in `index`. The footer has
/// the hash of the whole file, so it identifies the file.
pub(crate) fn verify_header_and_footer(
    files: &dyn Files,
    path: &Path,
    origin: SnapshotOrigin,
    index: &SnapshotIndex,
) -> io::Result<()> {
    let mut file = FileReader::new(files.open(path)?)?;
    SnapshotReader::of_cluster(&mut file, origin)?;
    if let Some(last) = index.chunks.last() {
        file.skip_to(last.offset + HEAD_BYTES as u64 + u64::from(last.length));
    }
    check_footer(&Block::read(&mut file)?, index, &mut file)
}

/// Checks that `block` is the footer that `index` expects, and that nothing follows it in `rest`.
fn check_footer(block: &Block, index: &SnapshotIndex, rest: &mut dyn Read) -> io::Result<()> {
    if block.kind != FOOTER {
        return Err(corruption_error("the snapshot footer is missing"));
    }
    let footer: Footer = decode(&block.body)?;
    if footer.sha256 != index.footer.sha256 {
        return Err(corruption_error("the snapshot's hash does not match"));
    }
    if footer != index.footer {
        return Err(corruption_error("its records do not match its digest"));
    }
    if rest.read(&mut [0])? != 0 {
        return Err(corruption_error("the snapshot has trailing bytes"));
    }
    Ok(())
}

/// The largest size that a snapshot of this state can have.
pub(crate) fn size_estimate(state_meta: &StateMeta) -> u64 {
    const PER_RECORD: u64 = 16;
    const HEAD: u64 = 64 << 10;
    HEAD + state_meta.bytes + PER_RECORD * state_meta.records
}

/// How long a slow peer may take to build or verify a snapshot of this size: 4 MiB per second.
pub(crate) fn processing_time_max(bytes: u64) -> Duration {
    Duration::from_secs(bytes / (4 << 20))
}

/// `<index>-<term>.snapshot`. Sorting by name sorts by index.
pub(crate) fn file_name(meta: &SnapshotMeta) -> String {
    let index = index_of(meta.last_log_id.as_ref());
    let term = term_of(meta.last_log_id.as_ref());
    format!("{index:020}-{term:020}.snapshot")
}
