//! Stores a sorted run, the contents of one flushed memtable, in sled under these keys:
//!
//! ```text
//! 0 2 | number u32 | 0 | part u32    deleted keys (tombstones)
//! 0 2 | number u32 | 1 | part u32    records in the order of their keys, as in a snapshot's chunk
//! 0 3                                the number of the last complete run
//! ```
//!
//! Numbers are big-endian. Records are grouped into chunks because a chunk costs sled about as much
//! as a single record.

use std::io;

use model::StateReadError;
use serde::{Deserialize, Serialize};

use crate::snapshots::{ChunkLocation, encode_chunk, records};
use crate::state::filter::BloomFilter;
use crate::state::memtable::Memtable;
use crate::storage::codec::{decode, encode};
use crate::storage::corruption::Corruption;
use crate::storage::files::corruption_error;
use crate::storage::state_meta::META_KEY;

const RUN_PREFIX: [u8; 2] = [0, 2];
const LAST_RUN_KEY: [u8; 2] = [0, 3];
const REMOVED: u8 = 0;
const RECORDS: u8 = 1;

/// The maximum size of one sled value, unless a single record is larger. A sled leaf page holds up
/// to 16 values and must stay below 128 KiB, or sled moves it to a file that it never syncs.
const PART_BYTES: usize = 4000;
/// The number of values per sled write batch when flushing a memtable. A flush can take several
/// batches, and recovery discards it unless the last one was written.
const PARTS_PER_BATCH: usize = 64;

/// The index of a sorted run: chunk locations, Bloom filter and record count.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct RunIndex {
    /// One index entry for each chunk of records in this sorted run. The chunks are stored in sled
    /// and not in a file, so an entry's offset is the chunk's part number.
    pub(super) chunks: Vec<ChunkLocation>,
    pub(super) filter: BloomFilter,
    pub(super) records: u64,
}

/// Writes a memtable as a sorted run. A restart discards it unless [`commit`] follows.
pub(super) fn write(
    tree: &sled::Db,
    number: u32,
    memtable: &Memtable,
) -> Result<RunIndex, StateReadError> {
    let mut writer = RunWriter::new(tree, number);
    let names: Vec<_> = memtable.removed().collect();
    for (part, names) in (0..).zip(split_into_parts(&names, |name| name.len())) {
        writer.insert(REMOVED, part, encode(&names))?;
    }
    let mut chunks = RunIndex::new(memtable.records().len());
    let records: Vec<_> = memtable.records().collect();
    for (part, chunk) in
        (0..).zip(split_into_parts(&records, |(name, value)| name.len() + value.len()))
    {
        let body = encode_chunk(chunk);
        chunks.add(chunk.iter().map(|(name, _)| *name), &body);
        writer.insert(RECORDS, part, body)?;
    }
    tree.apply_batch(writer.batch).map_err(|error| sled_error(&error))?;
    Ok(chunks)
}

/// Atomically marks the runs up to `number` as complete, and stores the state's metadata. Both are
/// durable after the next sync.
pub(super) fn commit(
    tree: &sled::Db,
    number: u32,
    sealed_meta: Vec<u8>,
) -> Result<(), StateReadError> {
    let mut batch = sled::Batch::default();
    for legacy_record in legacy_records(tree) {
        batch.remove(legacy_record.map_err(|error| sled_error(&error))?.0);
    }
    batch.insert(&LAST_RUN_KEY, &number.to_be_bytes());
    batch.insert(&META_KEY, sealed_meta);
    tree.apply_batch(batch).map_err(|error| sled_error(&error))
}

/// Returns the number of the last completely written sorted run, or 0 if there is none.
pub(super) fn last(tree: &sled::Tree) -> Result<u32, Corruption> {
    let number = tree.get(LAST_RUN_KEY).map_err(|error| Corruption::from_sled(&error))?;
    let Some(number) = number else { return Ok(0) };
    let wrong = |_| Corruption::new("the number of the last sorted run is damaged");
    let number = number.as_ref().try_into().map_err(wrong)?;
    Ok(u32::from_be_bytes(number))
}

/// Deletes any partial sorted run left by a crash during a flush.
pub(super) fn remove_after(tree: &sled::Tree, last: u32) -> Result<(), sled::Error> {
    let first = [&RUN_PREFIX[..], &last.saturating_add(1).to_be_bytes()].concat();
    for part in tree.range(first.as_slice()..&LAST_RUN_KEY) {
        tree.remove(part?.0)?;
    }
    Ok(())
}

/// Reads a sorted run and builds its index. Calls `visit` for every deleted key, then for every
/// record.
pub(super) fn read(
    tree: &sled::Db,
    number: u32,
    mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), Corruption>,
) -> Result<RunIndex, Corruption> {
    for part in parts(tree, number, REMOVED) {
        let names: Vec<Vec<u8>> = decode(&part?)?;
        names.iter().try_for_each(|name| visit(name, None))?;
    }
    let bodies = parts(tree, number, RECORDS).collect::<Result<Vec<_>, _>>()?;
    let mut chunks = RunIndex::new(bodies.iter().map(|body| records(body).count()).sum());
    for body in bodies {
        let mut names = Vec::new();
        for stored in records(&body) {
            let (name, value) = stored?;
            visit(name, Some(value))?;
            names.push(name);
        }
        chunks.add(names.into_iter(), &body);
    }
    Ok(chunks)
}

fn parts(
    tree: &sled::Tree,
    number: u32,
    kind: u8,
) -> impl Iterator<Item = Result<sled::IVec, Corruption>> + use<> {
    let prefix = [&RUN_PREFIX[..], &number.to_be_bytes(), &[kind]].concat();
    let parts = tree.scan_prefix(prefix).enumerate();
    parts.map(move |(position, part)| {
        let (stored, body) = part.map_err(|error| Corruption::from_sled(&error))?;
        let position = u32::try_from(position)?;
        if *stored == *key(number, kind, position) {
            Ok(body)
        } else {
            Err(Corruption::new("a chunk of a sorted run is missing"))
        }
    })
}

/// Copies a sorted run (a flushed memtable) into another sled database, calling `visit` with every
/// key. A restart discards the copy as incomplete until the next memtable flush to that database.
pub(super) fn copy(
    (tree, number): (&sled::Db, u32),
    (target, as_number): (&sled::Db, u32),
    mut visit: impl FnMut(&[u8]) -> Result<(), StateReadError>,
) -> Result<(), StateReadError> {
    let unreadable = |error: io::Error| StateReadError(error.to_string());
    let mut writer = RunWriter::new(target, as_number);
    for kind in [REMOVED, RECORDS] {
        for (part, body) in (0..).zip(parts(tree, number, kind)) {
            let body = body.map_err(|damage| StateReadError(damage.to_string()))?;
            if kind == REMOVED {
                let names: Vec<Vec<u8>> = decode(&body).map_err(unreadable)?;
                names.iter().try_for_each(|name| visit(name))?;
            } else {
                records(&body).try_for_each(|stored| visit(stored.map_err(unreadable)?.0))?;
            }
            writer.insert(kind, part, body)?;
        }
    }
    target.apply_batch(writer.batch).map_err(|error| sled_error(&error))
}

/// Reads one chunk of a sorted run, and verifies it against its index entry.
pub(super) fn read_chunk(
    tree: &sled::Tree,
    number: u32,
    location: &ChunkLocation,
) -> io::Result<Vec<u8>> {
    let part = u32::try_from(location.offset).map_err(io::Error::other)?;
    // sled panics on some kinds of corrupt data.
    let body =
        panics::contain(|| tree.get(key(number, RECORDS, part))).map_err(io::Error::other)?;
    let body =
        body.map_err(io::Error::other)?.ok_or_else(|| corruption_error("a chunk is missing"))?;
    if body.len() != location.length as usize || crc32c::crc32c(&body) != location.checksum {
        return Err(corruption_error("a chunk does not match the index"));
    }
    Ok(body.to_vec())
}

/// Iterates over data in the layout of older releases (state format versions 1 and 2), which used
/// one sled key per record or tombstone. The first memtable flush converts it to the current,
/// chunked layout.
pub(super) fn legacy_records(
    tree: &sled::Tree,
) -> impl Iterator<Item = sled::Result<LegacyRecord>> + use<> {
    let tombstones = tree.scan_prefix([0, 1]);
    tombstones.chain(tree.range([1_u8].as_slice()..))
}

pub(super) type LegacyRecord = (sled::IVec, sled::IVec);

/// Splits `items` into consecutive slices of at most `PART_BYTES`, with at least one item each.
fn split_into_parts<T>(items: &[T], size: impl Fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
    let mut rest = items;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |item: &&T| {
            bytes += size(item);
            bytes <= PART_BYTES
        };
        let count = rest.iter().take_while(fits).count().max(1);
        let (part, after) = rest.split_at_checked(count)?;
        rest = after;
        Some(part)
    })
}

fn key(number: u32, kind: u8, part: u32) -> Vec<u8> {
    [&RUN_PREFIX[..], &number.to_be_bytes(), &[kind], &part.to_be_bytes()].concat()
}

/// Writes the chunks of a sorted run to sled in batches.
struct RunWriter<'a> {
    tree: &'a sled::Db,
    number: u32,
    /// The chunks not yet submitted to sled.
    batch: sled::Batch,
    parts: usize,
}

impl<'a> RunWriter<'a> {
    fn new(tree: &'a sled::Db, number: u32) -> Self {
        Self { tree, number, batch: sled::Batch::default(), parts: 0 }
    }

    fn insert(
        &mut self,
        kind: u8,
        part: u32,
        body: impl Into<sled::IVec>,
    ) -> Result<(), StateReadError> {
        self.batch.insert(key(self.number, kind, part), body);
        self.parts += 1;
        if !self.parts.is_multiple_of(PARTS_PER_BATCH) {
            return Ok(());
        }
        self.tree.apply_batch(std::mem::take(&mut self.batch)).map_err(|error| sled_error(&error))
    }
}

impl RunIndex {
    fn new(records: usize) -> Self {
        Self { chunks: Vec::new(), filter: BloomFilter::new(records), records: 0 }
    }

    fn add<'a>(&mut self, names: impl Iterator<Item = &'a [u8]>, body: &[u8]) {
        let mut names = names.inspect(|name| self.filter.add(name)).peekable();
        let Some(first) = names.peek().map(|name| Box::from(*name)) else { return };
        let position = ChunkLocation {
            first,
            offset: self.chunks.len() as u64,
            length: u32::try_from(body.len()).unwrap_or(u32::MAX),
            checksum: crc32c::crc32c(body),
            ordinal: self.records,
        };
        self.records += names.count() as u64;
        self.chunks.push(position);
    }
}

fn sled_error(error: &sled::Error) -> StateReadError {
    StateReadError(format!("sled: {error}"))
}
