//! An immutable layer of sorted records, as in an LSM tree: either a snapshot file or a sorted run
//! in sled.
//!
//! Layers are divided into chunks and read in place. A bitmap hides records that were later
//! overwritten or deleted. Each chunk is verified against the index whenever it is read from disk.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use model::{Record, StateReadError};
use wal::DataFile;

use crate::snapshots::{ChunkLocation, SnapshotFile, read_chunk};
use crate::state::chunk::ParsedChunk;
use crate::state::filter::KeyHash;
use crate::state::merge::{RecordRef, merged};
use crate::state::run::{self, RunIndex};

/// How many chunks of records are cached in memory for a snapshot file and, in the next constant,
/// for each memtable flushed to sled. Both caches are direct-mapped.
const SNAPSHOT_SLOTS: usize = 256;
const RUN_SLOTS: usize = 64;

/// Whether a scan uses the chunk cache. A scan of all records would evict the chunks in use.
#[derive(Clone, Copy)]
pub(super) enum Caching {
    Use,
    Bypass,
}

/// Immutable sorted records, with a bitmap that hides the superseded ones. A clone gets its own
/// bitmap, so later changes do not affect it.
#[derive(Clone, Debug)]
pub(crate) struct Layer {
    body: Arc<LayerData>,
    hidden: Vec<u64>,
}

#[derive(Debug)]
struct LayerData {
    source: LayerSource,
    records: u64,
    cache: Mutex<Vec<Option<CachedChunk>>>,
}

#[derive(Debug)]
enum LayerSource {
    Snapshot { snapshot: SnapshotFile, file: Arc<dyn DataFile> },
    Run { tree: sled::Db, number: u32, contents: Arc<RunIndex> },
}

/// A cached chunk of records, paired with the chunk's position in its layer.
type CachedChunk = (usize, Arc<ParsedChunk>);

/// The result of looking up a key in one on-disk layer of the LSM tree.
pub(crate) struct LayerRecord {
    pub(super) ordinal: u64,
    pub(crate) value: Vec<u8>,
}

impl Layer {
    pub(crate) fn snapshot(file: Arc<dyn DataFile>, snapshot: SnapshotFile) -> io::Result<Self> {
        let records = snapshot.contents.totals().records;
        Self::new(LayerSource::Snapshot { snapshot, file }, records, SNAPSHOT_SLOTS)
    }

    pub(super) fn run(tree: sled::Db, number: u32, contents: Arc<RunIndex>) -> io::Result<Self> {
        let records = contents.records;
        Self::new(LayerSource::Run { tree, number, contents }, records, RUN_SLOTS)
    }

    fn new(source: LayerSource, records: u64, slots: usize) -> io::Result<Self> {
        let words = usize::try_from(records.div_ceil(64)).map_err(io::Error::other)?;
        let cache = Mutex::new(vec![None; slots]);
        Ok(Self { body: Arc::new(LayerData { source, records, cache }), hidden: vec![0; words] })
    }

    /// Copies this layer, which must be a sorted run (a flushed memtable), into another sled
    /// database under sequence number `number`. Calls `visit` with every key, including deleted
    /// keys.
    pub(super) fn copy_to(
        &self,
        tree: &sled::Db,
        number: u32,
        visit: impl FnMut(&[u8]) -> Result<(), StateReadError>,
    ) -> Result<Self, StateReadError> {
        let LayerSource::Run { tree: from, number: run, contents } = &self.body.source else {
            return Err(StateReadError("only a sorted run can be copied, not a snapshot".into()));
        };
        let copied = run::copy((from, *run), (tree, number), visit);
        copied.map_err(|StateReadError(reason)| self.body.read_error(&io::Error::other(reason)))?;
        Self::run(tree.clone(), number, Arc::clone(contents))
            .map_err(|error| self.body.read_error(&error))
    }

    /// Lets the cache hold every chunk with usage counters. They are adjacent, so they share no slot.
    pub(super) fn enlarge_cache(&self) {
        let chunks = self.chunk_index().iter().filter(|chunk| model::is_usage_record(&chunk.first));
        self.body.replace_cache(RUN_SLOTS + chunks.count());
    }

    /// Undoes [`Self::enlarge_cache`] for a sorted run.
    pub(super) fn shrink_cache(&self) {
        self.body.replace_cache(RUN_SLOTS);
    }

    /// The bitmap of superseded records.
    pub(super) fn hidden(&self) -> &[u64] {
        &self.hidden
    }

    /// Replaces the bitmap of superseded records with that of a layer with the same records.
    pub(super) fn set_hidden(&mut self, hidden: &[u64]) {
        self.hidden.copy_from_slice(hidden);
    }

    /// Returns the index of this sorted run, or `None` if the layer is a snapshot.
    pub(super) fn run_index(&self) -> Option<&Arc<RunIndex>> {
        match &self.body.source {
            LayerSource::Snapshot { .. } => None,
            LayerSource::Run { contents, .. } => Some(contents),
        }
    }

    /// Verifies every chunk against the index.
    pub(super) fn check(&self) -> Result<(), StateReadError> {
        (0..self.chunk_index().len()).try_for_each(|chunk| self.body.read(chunk).map(drop))
    }

    /// Returns the snapshot file behind this layer, or `None` if the layer is stored in sled.
    pub(crate) fn file(&self) -> Option<&SnapshotFile> {
        match &self.body.source {
            LayerSource::Snapshot { snapshot, .. } => Some(snapshot),
            LayerSource::Run { .. } => None,
        }
    }

    fn chunk_index(&self) -> &[ChunkLocation] {
        self.body.chunk_index()
    }

    /// Counts the records that have not been overwritten or deleted.
    pub(super) fn live_count(&self) -> u64 {
        let hidden: u64 = self.hidden.iter().map(|word| u64::from(word.count_ones())).sum();
        self.body.records - hidden
    }

    /// Marks the record with this key as superseded, if the layer has one.
    pub(super) fn hide_key(&mut self, key: &[u8]) -> Result<(), StateReadError> {
        if let Some(result) = self.find(key)? {
            self.hide(result.ordinal);
        }
        Ok(())
    }

    pub(super) fn hide(&mut self, ordinal: u64) {
        let (word, bit) = bit_position(ordinal);
        self.hidden[word] |= bit;
    }

    fn is_hidden(&self, ordinal: u64) -> bool {
        let (word, bit) = bit_position(ordinal);
        self.hidden[word] & bit != 0
    }

    /// Looks up `key`, ignoring a record that has since been overwritten or deleted.
    pub(crate) fn find(&self, key: &[u8]) -> Result<Option<LayerRecord>, StateReadError> {
        self.find_hashed(key, KeyHash::of(key))
    }

    /// Like [`Self::find`], for a caller that looks up the same key in many layers.
    pub(super) fn find_hashed(
        &self,
        key: &[u8],
        hash: KeyHash,
    ) -> Result<Option<LayerRecord>, StateReadError> {
        if let LayerSource::Run { contents, .. } = &self.body.source
            && !contents.filter.may_contain(hash)
        {
            return Ok(None);
        }
        let Some(chunk) = self.chunk_of(key) else { return Ok(None) };
        let body = self.body.chunk(chunk)?;
        let Some((number, value)) = body.find(key) else { return Ok(None) };
        let ordinal = self.chunk_index()[chunk].ordinal + number;
        Ok((!self.is_hidden(ordinal)).then(|| LayerRecord { ordinal, value: value.to_vec() }))
    }

    /// Iterates in key order over the records from key `start` on, skipping overwritten and deleted
    /// ones.
    pub(super) fn iter_from<'a>(
        &'a self,
        start: &'a [u8],
        caching: Caching,
    ) -> impl Iterator<Item = Result<RecordRef<'a>, StateReadError>> {
        let mut next_chunk = self.chunk_of(start).unwrap_or(0);
        let mut current = None;
        std::iter::from_fn(move || {
            loop {
                if let Some(record) = current.as_mut().and_then(Iterator::next) {
                    return Some(Ok(record));
                }
                let number = self.next_live_chunk(next_chunk)?;
                next_chunk = number + 1;
                let chunk = match caching {
                    Caching::Use => self.body.chunk(number),
                    Caching::Bypass => self.body.read(number).map(Arc::new),
                };
                match chunk {
                    Ok(chunk) => current = Some(self.live_records(number, chunk, start)),
                    Err(error) => return Some(Err(error)),
                }
            }
        })
    }

    /// Iterates over the live records with `prefix`, in key order, starting at key `start`.
    pub(crate) fn scan<'a>(
        &'a self,
        prefix: &'a [u8],
        start: &'a [u8],
    ) -> impl Iterator<Item = Result<Record, StateReadError>> {
        merged(vec![Box::new(self.iter_from(start, Caching::Use))], prefix)
    }

    fn live_records(
        &self,
        number: usize,
        chunk: Arc<ParsedChunk>,
        start: &[u8],
    ) -> impl Iterator<Item = RecordRef<'_>> {
        let first_ordinal = self.chunk_index()[number].ordinal;
        (chunk.count_before(start)..chunk.len())
            .filter(move |position| !self.is_hidden(first_ordinal + *position as u64))
            .map(move |position| RecordRef::InChunk(Arc::clone(&chunk), position))
    }

    /// Returns the first chunk at or after `chunk` that has a live record, skipping fully
    /// superseded chunks.
    fn next_live_chunk(&self, chunk: usize) -> Option<usize> {
        let locations = self.chunk_index();
        let live = self.next_live(locations.get(chunk)?.ordinal);
        let result = locations.partition_point(|location| location.ordinal <= live) - 1;
        (live < self.body.records).then_some(result)
    }

    /// The chunk that would hold this key.
    fn chunk_of(&self, key: &[u8]) -> Option<usize> {
        self.chunk_index().partition_point(|location| *location.first <= *key).checked_sub(1)
    }

    /// Returns the position of the first record at or after position `ordinal` that has not been
    /// overwritten or deleted.
    fn next_live(&self, ordinal: u64) -> u64 {
        let (mut word, bit) = bit_position(ordinal);
        // Invert the bitmap to find live records, masking out positions before `ordinal`.
        let mut live = !self.hidden.get(word).copied().unwrap_or(0) & !(bit - 1);
        while live == 0 && word + 1 < self.hidden.len() {
            word += 1;
            live = !self.hidden[word];
        }
        word as u64 * 64 + u64::from(live.trailing_zeros())
    }
}

impl LayerData {
    fn chunk_index(&self) -> &[ChunkLocation] {
        match &self.source {
            LayerSource::Snapshot { snapshot, .. } => &snapshot.contents.chunks,
            LayerSource::Run { contents, .. } => &contents.chunks,
        }
    }

    fn replace_cache(&self, slots: usize) {
        *self.cache.lock().unwrap_or_else(PoisonError::into_inner) = vec![None; slots];
    }

    fn chunk(&self, number: usize) -> Result<Arc<ParsedChunk>, StateReadError> {
        {
            let cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some((_, body)) = cache[number % cache.len()]
                .as_ref()
                .filter(|(cached_number, _)| *cached_number == number)
            {
                return Ok(Arc::clone(body));
            }
        }
        let body = Arc::new(self.read(number)?);
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = number % cache.len();
        cache[slot] = Some((number, Arc::clone(&body)));
        Ok(body)
    }

    fn read(&self, number: usize) -> Result<ParsedChunk, StateReadError> {
        let body = match &self.source {
            LayerSource::Snapshot { snapshot, file } => {
                read_chunk(&**file, &snapshot.contents.chunks[number])
            }
            LayerSource::Run { tree, number: run, contents } => {
                run::read_chunk(tree, *run, &contents.chunks[number])
            }
        };
        body.and_then(ParsedChunk::parse).map_err(|error| self.read_error(&error))
    }

    fn read_error(&self, error: &io::Error) -> StateReadError {
        match &self.source {
            LayerSource::Snapshot { snapshot, .. } => {
                StateReadError(format!("{}: {error}", snapshot.path.display()))
            }
            LayerSource::Run { number, .. } => StateReadError(format!("run {number}: {error}")),
        }
    }
}

fn bit_position(ordinal: u64) -> (usize, u64) {
    let word = usize::try_from(ordinal / 64).expect("the bitmap index fits in usize");
    (word, 1 << (ordinal % 64))
}
