//! Reads and updates the open state, which is structured like an LSM tree.
//!
//! Each record is live in exactly one location: the memtable, the memtable being flushed, or one
//! on-disk layer. A write hides the record in its previous location.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Broken, Changes, Record};

use crate::snapshots::SnapshotFile;
use crate::state::current::Current;
use crate::state::freeze::Frozen;
use crate::state::layer::Layer;
use crate::state::memtable::Recent;
use crate::state::merge::{Sources, merged};
use crate::state::run;
use crate::storage::corruption::Damage;
use crate::storage::digest::SetKey;
use crate::storage::state_meta::{NOTE_KEY, Note};

/// The length of the key prefix that marks a tombstone in state formats 1 and 2. The deleted key
/// follows it.
const MARK: usize = 2;

/// An open sled directory with its base snapshot and memtable. Its records always match the digest
/// in its metadata.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) number: u64,
    pub(crate) tree: sled::Db,
    /// The on-disk layers, oldest first: the base snapshot, if any, then the sorted runs.
    layers: Vec<Layer>,
    /// The memtable that is currently being flushed to sled.
    writing: Option<Writing>,
    recent: Recent,
    /// The number of the newest sorted run.
    run: u32,
    /// Incremented whenever a flush moves records, so that stale record locations can be detected.
    moves: u64,
    pub(crate) note: Note,
    /// The state metadata as last written to sled.
    pub(super) stored: Note,
}

#[derive(Debug)]
struct Writing {
    recent: Arc<Recent>,
    hidden: BTreeSet<Vec<u8>>,
}

/// A memtable and its metadata, ready to be written to sled as a sorted run.
pub(super) struct Taken {
    pub(super) tree: sled::Db,
    pub(super) number: u32,
    pub(super) recent: Arc<Recent>,
    pub(super) note: Note,
}

/// The current locations and values of the records that a write is about to change.
#[derive(Debug, Default)]
pub(super) struct Staged {
    places: Vec<Option<Place>>,
    /// The sled directory number and move counter at lookup time. If either has changed, the record
    /// locations are stale.
    seen: (u64, u64),
    /// The old value of each record, in the same order as the changes.
    pub(super) before: Vec<Option<Vec<u8>>>,
}

#[derive(Clone, Copy, Debug)]
enum Place {
    Recent,
    Writing,
    Layer(usize, u64),
}

impl Loaded {
    /// Creates a state with no changes on top of `base`. The metadata must be durable and match
    /// `base`.
    pub(super) fn new(number: u64, tree: sled::Db, base: Option<Layer>, note: Note) -> Self {
        let layers = base.into_iter().collect();
        let (recent, stored) = (Recent::default(), note.clone());
        Self { number, tree, layers, writing: None, recent, run: 0, moves: 0, note, stored }
    }

    /// Loads the state from sled, and fails if the records do not match the stored digest.
    pub(super) fn check(
        number: u64,
        tree: sled::Db,
        base: Option<Layer>,
        key: &SetKey,
    ) -> Result<Self, Damage> {
        let sled = |error: sled::Error| Damage::of_sled(&error);
        let sealed = tree.get(NOTE_KEY).map_err(sled)?;
        let note = Note::open(key, &sealed.ok_or_else(|| Damage::new("the metadata is missing"))?)?;
        let mut loaded = Self::new(number, tree, base, Note::default());
        if let Some(file) = loaded.base() {
            loaded.note = file.contents.sums.clone();
        }
        for single in run::singles(&loaded.tree) {
            let (name, value) = single.map_err(sled)?;
            let change = match name.first() {
                Some(0) => (name[MARK..].to_vec(), None),
                _ => (name.to_vec(), Some(value.to_vec())),
            };
            loaded.put(key, [change].into())?;
        }
        let last = run::last(&loaded.tree)?;
        run::remove_after(&loaded.tree, last).map_err(sled)?;
        for number in 1..=last {
            let Self { tree, layers, note: sums, .. } = &mut loaded;
            let contents = run::read(tree, number, |name, value| {
                let mut before = None;
                for layer in layers.iter_mut() {
                    if let Some(found) = layer.find(name)? {
                        layer.hide(found.ordinal);
                        before = Some(found.value);
                    }
                }
                sums.count(key, name, before.as_deref(), value);
                Ok(())
            })?;
            let layer = Layer::run(loaded.tree.clone(), number, Arc::new(contents));
            loaded.layers.push(layer?);
        }
        loaded.run = last;
        let found = &loaded.note;
        if !found.sums_to(&note) {
            return Err(Damage::new(format!(
                "its records do not match its digest: found {} records of {} bytes, expected {} \
                 of {}",
                found.records, found.bytes, note.records, note.bytes
            )));
        }
        loaded.stored = note.clone();
        loaded.note = note;
        Ok(loaded)
    }

    pub(crate) fn current(&self) -> Current {
        Current { number: self.number, base: self.base().map(|file| file.name().to_owned()) }
    }

    /// Returns the base snapshot, to which the changes in sled apply.
    pub(crate) fn base(&self) -> Option<&SnapshotFile> {
        self.layers.first().and_then(Layer::file)
    }

    /// Returns the number of sorted runs and the approximate size of the memtable in bytes.
    pub(super) fn weight(&self) -> (usize, usize) {
        (self.layers.len() - usize::from(self.base().is_some()), self.recent.bytes())
    }

    fn find(&self, name: &[u8]) -> Result<Option<(Place, Vec<u8>)>, Broken> {
        if let Some(value) = self.recent.get(name) {
            return Ok(Some((Place::Recent, value.clone())));
        }
        let shown = |writing: &&Writing| !writing.hidden.contains(name);
        let writing = self.writing.as_ref().filter(shown);
        if let Some(value) = writing.and_then(|writing| writing.recent.get(name)) {
            return Ok(Some((Place::Writing, value.clone())));
        }
        for (number, layer) in self.layers.iter().enumerate().rev() {
            if let Some(found) = layer.find(name)? {
                return Ok(Some((Place::Layer(number, found.ordinal), found.value)));
            }
        }
        Ok(None)
    }

    pub(super) fn get(&self, name: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        Ok(self.find(name)?.map(|(_, value)| value))
    }

    /// Up to `limit` records whose key begins with `prefix` and is not before `start`, in order.
    pub(super) fn scan(
        &self,
        prefix: &[u8],
        start: &[u8],
        limit: usize,
    ) -> Result<Vec<Record>, Broken> {
        let mut sources: Sources<'_> = Vec::with_capacity(2 + self.layers.len());
        sources.push(Box::new(self.recent.from(start).map(Ok)));
        if let Some(Writing { recent, hidden }) = &self.writing {
            let shown = recent.from(start).filter(|(name, _)| !hidden.contains(name));
            sources.push(Box::new(shown.map(Ok)));
        }
        for layer in &self.layers {
            sources.push(Box::new(layer.from(prefix, start, limit)));
        }
        let mut found = Vec::new();
        for record in merged(sources).take(limit) {
            let record = record?;
            if !record.0.starts_with(prefix) {
                break;
            }
            found.push(record);
        }
        Ok(found)
    }

    /// Prepares a write: locates the records that will change, and updates the digest and totals in
    /// the given metadata.
    pub(super) fn stage(
        &self,
        key: &SetKey,
        changes: &Changes,
        note: &mut Note,
    ) -> Result<Staged, Broken> {
        let mut staged = Staged { seen: (self.number, self.moves), ..Staged::default() };
        for (name, change) in changes {
            if name.first().is_none_or(|table| *table == 0) {
                return Err(Broken(
                    "a record key must not be empty or start with a zero byte".into(),
                ));
            }
            let (place, before) = self.find(name)?.unzip();
            note.count(key, name, before.as_deref(), change.as_deref());
            staged.places.push(place);
            staged.before.push(before);
        }
        Ok(staged)
    }

    /// Applies prepared changes and their metadata in memory. After a crash they are replayed from
    /// the Raft log.
    pub(super) fn make(
        &mut self,
        changes: Changes,
        staged: &Staged,
        note: Note,
    ) -> Result<(), Broken> {
        let moved = ((self.number, self.moves) != staged.seen).then(|| {
            changes.keys().map(|name| Ok(self.find(name)?.unzip().0)).collect::<Result<Vec<_>, _>>()
        });
        let moved = moved.transpose()?;
        let places = moved.as_ref().unwrap_or(&staged.places);
        for ((name, change), place) in changes.into_iter().zip(places) {
            match place {
                None | Some(Place::Recent) => {}
                Some(Place::Writing) => {
                    if let Some(writing) = &mut self.writing {
                        writing.hidden.insert(name.clone());
                    }
                }
                Some(Place::Layer(number, ordinal)) => self.layers[*number].hide(*ordinal),
            }
            self.recent.set(name, change);
        }
        self.note = note;
        Ok(())
    }

    /// Applies changes without advancing the applied index. Used while loading, when there are no
    /// readers.
    pub(super) fn put(&mut self, key: &SetKey, changes: Changes) -> Result<(), Broken> {
        let mut note = self.note.clone();
        let staged = self.stage(key, &changes, &mut note)?;
        self.make(changes, &staged, note)
    }

    /// Takes a point-in-time view of the state. Must not be called during a memtable flush.
    pub(super) fn freeze(&self) -> Frozen {
        Frozen {
            note: self.note.clone(),
            generation: self.number,
            run: self.run,
            layers: self.layers.clone(),
            recent: self.recent.clone(),
        }
    }

    /// Returns the sorted runs that are newer than run number `run`.
    pub(super) fn runs_after(&self, run: u32) -> &[Layer] {
        let before = run as usize + usize::from(self.base().is_some());
        self.layers.get(before..).unwrap_or_default()
    }

    /// Returns the keys written or deleted since the last memtable flush.
    pub(super) fn recent_names(&self) -> BTreeSet<Vec<u8>> {
        self.recent.names().cloned().collect()
    }

    /// Copies a sorted run from another sled directory, and hides the records that it supersedes in
    /// the base snapshot.
    pub(super) fn adopt(&mut self, run: &Layer) -> Result<(), Broken> {
        let (Some((base, _)), number) = (self.layers.split_first_mut(), self.run + 1) else {
            return Err(Broken(
                "cannot copy a sorted run into a state without a base snapshot".into(),
            ));
        };
        let copy = run.copy_to(&self.tree, number, |name| base.hide_named(name))?;
        self.layers.push(copy);
        self.run = number;
        Ok(())
    }

    /// Marks the records with these keys as superseded in the base snapshot.
    pub(super) fn hide(&mut self, names: &BTreeSet<Vec<u8>>) -> Result<(), Broken> {
        let base = self.layers.first_mut();
        base.map_or(Ok(()), |base| names.iter().try_for_each(|name| base.hide_named(name)))
    }

    /// Takes over the memtable, metadata and deletion bitmaps of `before`, the state being
    /// replaced. Its sorted runs after `run` must already be copied, and the changed keys hidden in
    /// the base snapshot.
    pub(super) fn succeed(&mut self, before: &mut Self, run: u32) -> Result<(), Broken> {
        for (mine, theirs) in self.layers.iter_mut().skip(1).zip(before.runs_after(run)) {
            mine.hide_as(theirs);
        }
        let layers: u64 = self.layers.iter().map(Layer::shown).sum();
        let shown = layers + before.recent.records().len() as u64;
        if shown != before.note.records {
            let records = before.note.records;
            return Err(Broken(format!(
                "the rebased state has {shown} records, expected {records}"
            )));
        }
        self.recent = std::mem::take(&mut before.recent);
        self.note = before.note.clone();
        Ok(())
    }

    /// Begins a flush by swapping out the memtable. Only one flush may be in progress at a time.
    pub(super) fn take(&mut self) -> Taken {
        let recent = Arc::new(std::mem::take(&mut self.recent));
        self.writing = Some(Writing { recent: Arc::clone(&recent), hidden: BTreeSet::new() });
        self.moves += 1;
        self.run += u32::from(!recent.is_empty());
        let (tree, note) = (self.tree.clone(), self.note.clone());
        Taken { tree, number: self.run, recent, note }
    }

    /// Completes a flush by replacing the flushed memtable with its on-disk layer.
    pub(super) fn settle(&mut self, mut layer: Layer, note: Note) -> Result<(), Broken> {
        self.stored = note;
        let Some(Writing { recent, hidden }) = self.writing.take() else { return Ok(()) };
        if !recent.is_empty() {
            hidden.iter().try_for_each(|name| layer.hide_named(name))?;
            self.layers.push(layer);
            self.moves += 1;
        }
        Ok(())
    }

    /// Changes a record without updating the digest, as failing memory would.
    #[cfg(test)]
    pub(super) fn spoil(&mut self) {
        let last = self.scan(&[], &[], usize::MAX).expect("read succeeds").pop();
        let (name, _) = last.expect("there are records");
        let (key, note) = (SetKey::new(&[0; 16]), self.note.clone());
        self.put(&key, [(name, Some(b"spoiled".to_vec()))].into()).expect("it is made");
        self.note = note;
    }
}
