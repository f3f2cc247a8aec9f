//! Reads and updates the state machine's key-value data, which is structured like an LSM tree.
//!
//! Each key's current value is in exactly one place: the memtable, the memtable being flushed, or
//! one on-disk layer. A write marks the key's previous value as superseded.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Changes, Record, StateReadError};

use crate::snapshots::SnapshotFile;
use crate::state::current::CurrentPointer;
use crate::state::damage::DamageMonitor;
use crate::state::filter::KeyHash;
use crate::state::freeze::FrozenState;
use crate::state::layer::{Caching, Layer};
use crate::state::layers_index::LayersIndex;
use crate::state::memtable::Memtable;
use crate::state::merge::{Sources, merged};
use crate::state::run;
use crate::storage::corruption::Corruption;
use crate::storage::digest::DigestKey;
use crate::storage::state_meta::StateMeta;

/// The length of the prefix that marks a sled key as a tombstone, in databases written by older
/// releases (state format versions 1 and 2). The rest of the sled key is the deleted key.
const TOMBSTONE_PREFIX_LEN: usize = 2;

/// The newest sorted runs hold the counters of the keys in use, which the next writes must find. Those
/// chunks stay in memory once read.
const RUNS_WITH_CACHED_COUNTERS: usize = 3;

/// The state machine's open database: a snapshot file, a sled directory with the changes since that
/// snapshot, and a memtable with unflushed changes. Every write also updates a digest of all
/// records.
#[derive(Debug)]
pub(crate) struct OpenGeneration {
    pub(crate) number: u64,
    pub(crate) tree: sled::Db,
    /// The on-disk layers of the LSM tree, oldest first: a snapshot file, if any, then one sorted
    /// run for each memtable flushed since.
    layers: Vec<Layer>,
    /// The memtable that is currently being flushed to sled.
    flushing: Option<Flushing>,
    memtable: Memtable,
    /// The sequence number of the newest sorted run, that is, of the last memtable flushed to sled.
    run: u32,
    /// Incremented whenever a flush moves records, so that stale record locations can be detected.
    moves: u64,
    pub(crate) meta: StateMeta,
    /// The applied log ID, membership and record digest as last written to sled.
    pub(super) stored_meta: StateMeta,
    pub(super) damage: Arc<DamageMonitor>,
}

#[derive(Debug)]
struct Flushing {
    memtable: Arc<Memtable>,
    hidden: BTreeSet<Vec<u8>>,
}

/// A memtable and its metadata, ready to be written to sled as a sorted run.
pub(super) struct PendingRun {
    pub(super) tree: sled::Db,
    pub(super) number: u32,
    pub(super) memtable: Arc<Memtable>,
    pub(super) meta: StateMeta,
    /// The index of the older layers, as of `meta`.
    pub(super) index: LayersIndex,
}

/// The current locations and values of the records that a write is about to change.
#[derive(Debug, Default)]
pub(super) struct StagedWrite {
    locations: Vec<Option<RecordLocation>>,
    /// The storage layout when the records were looked up: the sled directory number and a counter
    /// that each flush increments. If either changes, the record locations are stale.
    layout_version: (u64, u64),
    /// The old value of each record, in the same order as the changes.
    pub(super) before: Vec<Option<Vec<u8>>>,
}

#[derive(Clone, Copy, Debug)]
enum RecordLocation {
    Memtable,
    Flushing,
    Layer(usize, u64),
}

impl OpenGeneration {
    /// Creates a database whose only layer is the snapshot `base`, if any. `state_meta` is the
    /// metadata in sled. If sled has records too, call `load_indexed` or `load_and_verify` next.
    pub(super) fn new(
        number: u64,
        tree: sled::Db,
        base: Option<Layer>,
        state_meta: StateMeta,
        damage: Arc<DamageMonitor>,
    ) -> Self {
        let layers = base.into_iter().collect();
        let memtable = Memtable::default();
        let stored = state_meta.clone();
        Self {
            number,
            tree,
            layers,
            flushing: None,
            memtable,
            run: 0,
            moves: 0,
            meta: state_meta,
            stored_meta: stored,
            damage,
        }
    }

    /// Opens the sorted runs up to number `last` through their saved index, and reads them only if
    /// they have at most `check_bytes`. Returns `false` if the index does not fit.
    pub(super) fn load_indexed(
        &mut self,
        index: LayersIndex,
        last: u32,
        check_bytes: u64,
    ) -> Result<bool, Corruption> {
        let is_checked = index.run_bytes() <= check_bytes;
        let Some(layers) = index.into_layers(self.layers.first().cloned(), &self.tree, last) else {
            return Ok(false);
        };
        if layers.iter().map(Layer::live_count).sum::<u64>() != self.meta.records {
            return Ok(false);
        }
        self.layers = layers;
        self.run = last;
        if is_checked {
            self.runs_after(0).iter().try_for_each(Layer::check)?;
        }
        Ok(true)
    }

    /// Returns the index to save, or `None` if there are no sorted runs or the memtable has changes.
    pub(super) fn layers_index(&self) -> Option<LayersIndex> {
        (self.run > 0 && self.memtable.is_empty()).then(|| LayersIndex::of(&self.layers))
    }

    /// Reads the sorted runs up to number `last`, and fails if the records do not match the stored
    /// digest.
    pub(super) fn load_and_verify(&mut self, last: u32, key: &DigestKey) -> Result<(), Corruption> {
        let sled = |error: sled::Error| Corruption::from_sled(&error);
        let state_meta = std::mem::take(&mut self.meta);
        if let Some(file) = self.base() {
            self.meta = file.contents.totals();
        }
        for legacy_record in run::legacy_records(&self.tree) {
            let (name, value) = legacy_record.map_err(sled)?;
            let change = match name.first() {
                Some(0) => (name[TOMBSTONE_PREFIX_LEN..].to_vec(), None),
                _ => (name.to_vec(), Some(value.to_vec())),
            };
            self.put(key, [change].into())?;
        }
        for number in 1..=last {
            let Self { tree, layers, meta: totals, .. } = self;
            let contents = run::read(tree, number, |name, value| {
                let mut before = None;
                for layer in layers.iter_mut() {
                    if let Some(result) = layer.find(name)? {
                        layer.hide(result.ordinal);
                        before = Some(result.value);
                    }
                }
                totals.update_totals(key, name, before.as_deref(), value);
                Ok(())
            })?;
            let layer = Layer::run(self.tree.clone(), number, Arc::new(contents));
            self.layers.push(layer?);
        }
        self.run = last;
        let result = &self.meta;
        if !result.has_same_totals(&state_meta) {
            return Err(Corruption::new(format!(
                "its records do not match its digest: found {} records of {} bytes, expected {} \
                 of {}",
                result.records, result.bytes, state_meta.records, state_meta.bytes
            )));
        }
        self.meta = state_meta;
        Ok(())
    }

    pub(crate) fn current(&self) -> CurrentPointer {
        CurrentPointer { number: self.number, base: self.base().map(|file| file.name().to_owned()) }
    }

    /// Returns the base snapshot, to which the changes in sled apply.
    pub(crate) fn base(&self) -> Option<&SnapshotFile> {
        self.layers.first().and_then(Layer::file)
    }

    /// Returns the number of sorted runs and the approximate size of the memtable in bytes.
    pub(super) fn runs_and_memtable_bytes(&self) -> (usize, usize) {
        (self.layers.len() - usize::from(self.base().is_some()), self.memtable.bytes())
    }

    fn find(&self, name: &[u8]) -> Result<Option<(RecordLocation, Vec<u8>)>, StateReadError> {
        self.damage.guard(|| self.search(name))
    }

    fn search(&self, name: &[u8]) -> Result<Option<(RecordLocation, Vec<u8>)>, StateReadError> {
        if let Some(value) = self.memtable.get(name) {
            return Ok(Some((RecordLocation::Memtable, value.clone())));
        }
        let visible = |flushing: &&Flushing| !flushing.hidden.contains(name);
        let flushing = self.flushing.as_ref().filter(visible);
        if let Some(value) = flushing.and_then(|flushing| flushing.memtable.get(name)) {
            return Ok(Some((RecordLocation::Flushing, value.clone())));
        }
        let hash = KeyHash::of(name);
        for (number, layer) in self.layers.iter().enumerate().rev() {
            if let Some(result) = layer.find_hashed(name, hash)? {
                return Ok(Some((RecordLocation::Layer(number, result.ordinal), result.value)));
            }
        }
        Ok(None)
    }

    pub(super) fn get(&self, name: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        Ok(self.find(name)?.map(|(_, value)| value))
    }

    /// Up to `limit` records whose key begins with `prefix` and is not before `start`, in order.
    pub(super) fn scan(
        &self,
        prefix: &[u8],
        start: &[u8],
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let mut sources: Sources<'_> = Vec::with_capacity(2 + self.layers.len());
        sources.push(Box::new(self.memtable.iter_from(start).map(Ok)));
        if let Some(Flushing { memtable, hidden }) = &self.flushing {
            let visible = memtable.iter_from(start).filter(|record| !hidden.contains(record.key()));
            sources.push(Box::new(visible.map(Ok)));
        }
        for layer in &self.layers {
            sources.push(Box::new(layer.iter_from(start, Caching::Use)));
        }
        self.damage.guard(|| merged(sources, prefix).take(limit).collect())
    }

    /// Prepares a write: locates the records that will change, and updates the digest and totals in
    /// the given metadata.
    pub(super) fn stage(
        &self,
        key: &DigestKey,
        changes: &Changes,
        state_meta: &mut StateMeta,
    ) -> Result<StagedWrite, StateReadError> {
        let mut staged =
            StagedWrite { layout_version: (self.number, self.moves), ..StagedWrite::default() };
        for (name, change) in changes {
            if name.first().is_none_or(|table| *table == 0) {
                return Err(StateReadError(
                    "a record key must not be empty or start with a zero byte".into(),
                ));
            }
            let (location, before) = self.find(name)?.unzip();
            state_meta.update_totals(key, name, before.as_deref(), change.as_deref());
            staged.locations.push(location);
            staged.before.push(before);
        }
        Ok(staged)
    }

    /// Applies a write that `stage` has prepared to the memtable. Nothing is written to disk: after
    /// a crash, the write is replayed from the Raft log.
    pub(super) fn apply_staged(
        &mut self,
        changes: Changes,
        staged: &StagedWrite,
        state_meta: StateMeta,
    ) -> Result<(), StateReadError> {
        let moved = ((self.number, self.moves) != staged.layout_version).then(|| {
            changes.keys().map(|name| Ok(self.find(name)?.unzip().0)).collect::<Result<Vec<_>, _>>()
        });
        let moved = moved.transpose()?;
        let locations = moved.as_ref().unwrap_or(&staged.locations);
        for ((name, change), location) in changes.into_iter().zip(locations) {
            match location {
                None | Some(RecordLocation::Memtable) => {}
                Some(RecordLocation::Flushing) => {
                    if let Some(flushing) = &mut self.flushing {
                        flushing.hidden.insert(name.clone());
                    }
                }
                Some(RecordLocation::Layer(number, ordinal)) => self.layers[*number].hide(*ordinal),
            }
            self.memtable.set(name, change);
        }
        self.meta = state_meta;
        Ok(())
    }

    /// Applies changes without advancing the applied index. Used while loading, when there are no
    /// readers.
    pub(super) fn put(&mut self, key: &DigestKey, changes: Changes) -> Result<(), StateReadError> {
        let mut state_meta = self.meta.clone();
        let staged = self.stage(key, &changes, &mut state_meta)?;
        self.apply_staged(changes, &staged, state_meta)
    }

    /// Takes a point-in-time view of the state. Must not be called during a memtable flush.
    pub(super) fn freeze(&self) -> FrozenState {
        FrozenState {
            meta: self.meta.clone(),
            generation: self.number,
            run: self.run,
            layers: self.layers.clone(),
            memtable: self.memtable.clone(),
        }
    }

    /// Returns the sorted runs (flushed memtables) with a sequence number above `run`.
    pub(super) fn runs_after(&self, run: u32) -> &[Layer] {
        let before = run as usize + usize::from(self.base().is_some());
        self.layers.get(before..).unwrap_or_default()
    }

    /// Returns the keys written or deleted since the last memtable flush.
    pub(super) fn memtable_keys(&self) -> BTreeSet<Vec<u8>> {
        self.memtable.keys().map(<[u8]>::to_vec).collect()
    }

    /// Copies a sorted run (a flushed memtable) from another sled database into this one. Records
    /// with the same keys in this database's snapshot are marked as superseded.
    pub(super) fn copy_run(&mut self, run: &Layer) -> Result<(), StateReadError> {
        let (Some((base, _)), number) = (self.layers.split_first_mut(), self.run + 1) else {
            return Err(StateReadError(
                "cannot copy a sorted run into a state without a base snapshot".into(),
            ));
        };
        let copy = run.copy_to(&self.tree, number, |name| base.hide_key(name))?;
        self.layers.push(copy);
        self.run = number;
        Ok(())
    }

    /// Marks these keys as overwritten or deleted in the underlying snapshot, so that reads ignore
    /// the snapshot's values for them.
    pub(super) fn hide(&mut self, names: &BTreeSet<Vec<u8>>) -> Result<(), StateReadError> {
        let base = self.layers.first_mut();
        base.map_or(Ok(()), |base| names.iter().try_for_each(|name| base.hide_key(name)))
    }

    /// Completes the switch to a new snapshot by taking the memtable, metadata and deletion bitmaps
    /// from `before`, the database being replaced. The caller must already have called `copy_run`
    /// for each sorted run numbered above `run`, and `hide` for the changed keys that are not in
    /// those runs.
    pub(super) fn take_over(&mut self, before: &mut Self, run: u32) -> Result<(), StateReadError> {
        for (new_layer, old_layer) in self.layers.iter_mut().skip(1).zip(before.runs_after(run)) {
            new_layer.set_hidden(old_layer.hidden());
        }
        let layers: u64 = self.layers.iter().map(Layer::live_count).sum();
        let visible = layers + before.memtable.records().len() as u64;
        if visible != before.meta.records {
            let records = before.meta.records;
            return Err(StateReadError(format!(
                "the rebased state has {visible} records, expected {records}"
            )));
        }
        self.memtable = std::mem::take(&mut before.memtable);
        self.meta = before.meta.clone();
        Ok(())
    }

    /// Begins a flush by swapping out the memtable. Only one flush may be in progress at a time.
    pub(super) fn begin_flush(&mut self) -> PendingRun {
        let memtable = Arc::new(std::mem::take(&mut self.memtable));
        self.flushing = Some(Flushing { memtable: Arc::clone(&memtable), hidden: BTreeSet::new() });
        self.moves += 1;
        self.run += u32::from(!memtable.is_empty());
        let tree = self.tree.clone();
        let state_meta = self.meta.clone();
        PendingRun {
            tree,
            number: self.run,
            memtable,
            meta: state_meta,
            index: LayersIndex::of(&self.layers),
        }
    }

    /// Completes a flush by replacing the flushed memtable with its on-disk layer.
    pub(super) fn finish_flush(
        &mut self,
        mut layer: Layer,
        state_meta: StateMeta,
    ) -> Result<(), StateReadError> {
        self.stored_meta = state_meta;
        let Some(Flushing { memtable, hidden }) = self.flushing.take() else {
            return Ok(());
        };
        if !memtable.is_empty() {
            hidden.iter().try_for_each(|name| layer.hide_key(name))?;
            layer.enlarge_cache();
            self.layers.push(layer);
            self.moves += 1;
            if let Some(older) = self.runs_after(0).iter().rev().nth(RUNS_WITH_CACHED_COUNTERS) {
                older.shrink_cache();
            }
        }
        Ok(())
    }

    /// Changes a record without updating the digest, as failing memory would.
    #[cfg(test)]
    pub(super) fn corrupt_record(&mut self) {
        let last = self.scan(&[], &[], usize::MAX).expect("read succeeds").pop();
        let (name, _) = last.expect("there are records");
        let key = DigestKey::new(&[0; 16]);
        let state_meta = self.meta.clone();
        self.put(&key, [(name, Some(b"spoiled".to_vec()))].into()).expect("write succeeds");
        self.meta = state_meta;
    }
}
