//! Tests that the state store behaves like a `BTreeMap` across writes, flushes, snapshots and
//! restarts.

mod indexes;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::{Changes, Records};
use proptest::prelude::*;

use super::commands::{CLUSTER, LINEAGE};
use crate::fatal::FatalSignal;
use crate::snapshots::SnapshotDirectory;
use crate::state::build;
use crate::state::{GenerationError, StateStore};
use crate::storage::state_meta::StateMeta;
use crate::types::log_id;

#[derive(Clone, Debug)]
enum Step {
    Commit(Changes),
    /// Takes a point-in-time view, applies these changes, and then builds a snapshot from the view.
    Snapshot(Changes),
    /// Installs the snapshot of a replica that has also made these changes.
    Install(Changes),
    Flush,
    Reopen,
    ReopenWithoutIndexes,
}

struct StoreFixture {
    store: Arc<StateStore>,
    snapshots: SnapshotDirectory,
    index: u64,
}

impl StoreFixture {
    /// Opens the store, and verifies its digest.
    fn open(dir: &Path) -> Self {
        Self::with_cache(dir, 1 << 20)
    }

    fn with_cache(dir: &Path, cache_bytes: usize) -> Self {
        let fixture = Self::open_unverified(dir, cache_bytes).expect("the data is intact");
        assert!(fixture.store.scrub(usize::MAX).expect("the records match the digest"));
        fixture
    }

    fn open_unverified(dir: &Path, cache_bytes: usize) -> Result<Self, GenerationError> {
        let mut config = crate::Config::new(dir, model_types::NodeId(1), CLUSTER, LINEAGE);
        config.sled_cache_bytes = 1 << 20;
        config.startup_check_bytes = 0;
        let (generations, snapshots) =
            crate::recovery::open_directories(&config).expect("opening succeeds");
        let loaded = match generations.current().expect("read succeeds") {
            Some(current) => generations.open(&current, &snapshots)?,
            None => {
                let loaded = generations.create_empty().expect("write succeeds");
                generations.activate(&loaded.current()).expect("the generation is activated");
                loaded
            }
        };
        let index = loaded.meta.index();
        let leaves = crate::leaves::LeafStore::open(
            &config,
            &BTreeMap::new(),
            crate::leaves::ExtraLeaves::Truncate,
        )
        .expect("the audit store opens");
        let store = StateStore::new(generations, loaded, leaves, cache_bytes, FatalSignal::new())
            .expect("a store");
        snapshots.set_base(store.base());
        store.generations().damage().start(store.fatal()).expect("write succeeds");
        Ok(Self { store, snapshots, index })
    }

    fn commit(&mut self, changes: &Changes) {
        self.index += 1;
        let mut state_meta = self.store.meta();
        state_meta.applied = Some(log_id(1, self.index));
        self.store.commit(changes.clone(), state_meta).expect("write succeeds");
    }

    fn install(&mut self, records: &BTreeMap<Vec<u8>, Vec<u8>>) {
        let dir = tempfile::tempdir().expect("a directory");
        let mut other = Self::open(dir.path());
        other.index = self.index;
        other.commit(&records.clone().into_iter().map(|(key, value)| (key, Some(value))).collect());
        let frozen = other.store.freeze().expect("the state freezes");
        let mut file =
            build(&other.store, &other.snapshots, &frozen).expect("the snapshot is built");
        let received = self.snapshots.temporary_path();
        std::fs::copy(&file.path, &received).expect("copy succeeds");
        file = self.snapshots.verify(&received).expect("the snapshot is intact");
        let stored = self.snapshots.add(&file).expect("the snapshot is stored");
        let loaded = self.store.generations().create_from_snapshot(&stored);
        self.store.replace(loaded.expect("the snapshot loads")).expect("the state is replaced");
        self.snapshots.set_base(self.store.base());
        self.index = other.index;
        other.close();
    }

    fn close(self) {
        self.store.flush_now().expect("flush succeeds");
        self.store.close();
    }
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(1_u8..4, 1..5)
}

/// Every value of [`key`].
fn every_key() -> Vec<Vec<u8>> {
    let mut keys = vec![Vec::new()];
    for position in 0..40 {
        let longer = [1, 2, 3].map(|byte| [&keys[position][..], &[byte]].concat());
        keys.extend(longer);
    }
    keys.split_off(1)
}

fn changes(max_count: usize) -> impl Strategy<Value = Changes> {
    let change = prop::option::weighted(0.7, prop::collection::vec(any::<u8>(), 0..3));
    prop::collection::btree_map(key(), change, 1..max_count)
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => changes(40).prop_map(Step::Commit),
        2 => changes(40).prop_map(Step::Snapshot),
        1 => changes(40).prop_map(Step::Install),
        2 => Just(Step::Flush),
        1 => Just(Step::Reopen),
        1 => Just(Step::ReopenWithoutIndexes),
    ]
}

fn apply_to_model(model: &mut BTreeMap<Vec<u8>, Vec<u8>>, changes: &Changes) {
    for (key, change) in changes {
        match change {
            Some(value) => model.insert(key.clone(), value.clone()),
            None => model.remove(key),
        };
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn state_store_matches_a_btree_map(
        steps in prop::collection::vec(step(), 1..16),
        prefix in prop::collection::vec(1_u8..4, 0..3),
        after in prop::option::of(key()),
        limit in 0_usize..20,
        // No cache, one that keeps evicting, and one that holds every record.
        cache_bytes in prop::sample::select(vec![0, 8 << 10, 1 << 20]),
    ) {
        let dir = tempfile::tempdir().expect("a directory");
        let mut rig = StoreFixture::with_cache(dir.path(), cache_bytes);
        let mut model = BTreeMap::new();
        for step in steps {
            match step {
                Step::Commit(changes) => {
                    rig.commit(&changes);
                    apply_to_model(&mut model, &changes);
                }
                Step::Snapshot(changes) => {
                    let frozen = rig.store.freeze().expect("the state freezes");
                    rig.commit(&changes);
                    apply_to_model(&mut model, &changes);
                    let built = build(&rig.store, &rig.snapshots, &frozen).expect("the snapshot is built");
                    prop_assert_eq!(rig.store.base(), Some(built.path));
                    // The store's switch to the new snapshot file becomes durable at the next
                    // flush. Flush in only half of the cases, so that later steps are tested both
                    // before and after that point.
                    if limit % 2 == 0 {
                        rig.store.flush_now().expect("flush succeeds");
                        rig.snapshots.set_base(rig.store.base());
                    }
                }
                Step::Install(changes) => {
                    apply_to_model(&mut model, &changes);
                    rig.install(&model);
                }
                Step::Flush => rig.store.flush_now().expect("flush succeeds"),
                Step::ReopenWithoutIndexes => {
                    rig.close();
                    indexes::remove_all(dir.path());
                    rig = StoreFixture::with_cache(dir.path(), cache_bytes);
                }
                Step::Reopen => {
                    rig.close();
                    rig = StoreFixture::with_cache(dir.path(), cache_bytes);
                }
            }
            let after = after.as_deref();
            let seen = rig.store.read(|view| view.scan(&prefix, after, limit)).expect("read succeeds");
            prop_assert_eq!(seen, model.scan(&prefix, after, limit).expect("read succeeds"));
            let all = rig.store.read(|view| view.scan(&[], None, usize::MAX)).expect("read succeeds");
            prop_assert_eq!(all, model.clone().into_iter().collect::<Vec<_>>());
            for key in every_key() {
                let seen = rig.store.read(|view| view.get(&key)).expect("read succeeds");
                prop_assert_eq!(seen.as_ref(), model.get(&key));
            }
        }
        rig.close();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]
    #[test]
    fn an_open_view_blocks_no_write_and_sees_none(
        first in changes(40),
        steps in prop::collection::vec(step(), 1..8),
        after in prop::option::of(key()),
        limit in 1_usize..20,
    ) {
        let dir = tempfile::tempdir().expect("a directory");
        let mut rig = StoreFixture::open(dir.path());
        let mut model = BTreeMap::new();
        rig.commit(&first);
        apply_to_model(&mut model, &first);
        let opened = model.clone();
        Arc::clone(&rig.store).read(|view| {
            for step in steps {
                match step {
                    Step::Commit(changes) => {
                        rig.commit(&changes);
                        apply_to_model(&mut model, &changes);
                    }
                    Step::Snapshot(changes) => {
                        let frozen = rig.store.freeze().expect("the state freezes");
                        rig.commit(&changes);
                        apply_to_model(&mut model, &changes);
                        build(&rig.store, &rig.snapshots, &frozen).expect("the snapshot is built");
                    }
                    Step::Install(changes) => {
                        apply_to_model(&mut model, &changes);
                        rig.install(&model);
                    }
                    Step::Flush | Step::Reopen | Step::ReopenWithoutIndexes => {
                        rig.store.flush_now().expect("flush succeeds");
                    }
                }
                for (after, limit) in [(after.as_deref(), limit), (None, usize::MAX)] {
                    assert_eq!(view.scan(&[], after, limit).unwrap(), opened.scan(&[], after, limit).unwrap());
                }
                for key in every_key() {
                    assert_eq!(view.get(&key).unwrap().as_ref(), opened.get(&key));
                }
            }
        });
        rig.close();
    }
}

fn numbered_key(number: u32) -> Vec<u8> {
    [&[5], &number.to_be_bytes()[..]].concat()
}

/// When records are deleted from the front like a queue, scans must skip them instead of rereading
/// each one.
#[test]
fn scan_skips_deleted_prefix() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut fixture = StoreFixture::open(dir.path());
    fixture.commit(&(0..5_000).map(|number| (numbered_key(number), Some(vec![7]))).collect());
    let frozen = fixture.store.freeze().expect("the state freezes");
    build(&fixture.store, &fixture.snapshots, &frozen).expect("the snapshot is built");
    fixture.commit(&(0..2_500).map(|number| (numbered_key(number), None)).collect());
    fixture.store.flush_now().expect("flush succeeds");
    fixture.commit(&(2_500..4_900).map(|number| (numbered_key(number), None)).collect());
    let first = fixture.store.read(|view| view.scan(&[5], None, 1)).expect("read succeeds");
    assert_eq!(first, [(numbered_key(4_900), vec![7])]);
    fixture.commit(&(4_900..5_000).map(|number| (numbered_key(number), None)).collect());
    assert!(fixture.store.read(|view| view.scan(&[5], None, 1)).expect("read succeeds").is_empty());
    fixture.commit(&[(numbered_key(17), Some(vec![8]))].into());
    fixture.close();
    let fixture = StoreFixture::open(dir.path());
    let first = fixture.store.read(|view| view.scan(&[], None, 9)).expect("read succeeds");
    assert_eq!(first, [(numbered_key(17), vec![8])]);
    fixture.close();
}

/// Switching the store to a new snapshot file moves its records. A concurrent write that looked up
/// record positions before the switch must not use them afterwards.
#[test]
fn repeated_rebase_during_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut fixture = StoreFixture::open(dir.path());
    fixture.commit(&(0..2_000).map(|number| (numbered_key(number), Some(vec![0]))).collect());
    let StoreFixture { store, snapshots, mut index } = fixture;
    let committing = Arc::clone(&store);
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&stop);
    #[expect(clippy::disallowed_methods, reason = "the thread is joined below")]
    let committer = std::thread::spawn(move || {
        let mut round = 0_u32;
        while !stopped.load(Ordering::Relaxed) {
            // Spread the writes over all keys, and make some of them deletions.
            let change = |number: u32| {
                let value = (round + number).to_be_bytes();
                (
                    numbered_key((round * 37 + number * 211) % 2_000),
                    (number > 0).then(|| value.to_vec()),
                )
            };
            let changes = (0..8).map(change).collect();
            (round, index) = ((round + 1) % 100_000, index + 1);
            let state_meta = StateMeta { applied: Some(log_id(1, index)), ..committing.meta() };
            committing.commit(changes, state_meta).expect("write succeeds");
        }
    });
    for _ in 0..8 {
        // Building a snapshot verifies the digest, so it fails if the wrong records were marked as
        // superseded.
        build(&store, &snapshots, &store.freeze().expect("the state freezes"))
            .expect("the snapshot is built");
        store.flush_now().expect("flush succeeds");
        snapshots.set_base(store.base());
    }
    stop.store(true, Ordering::Relaxed);
    committer.join().expect("no panic");
    build(&store, &snapshots, &store.freeze().expect("the state freezes"))
        .expect("the snapshot is built");
    store.close();
}

fn value_of(round: u32) -> Vec<u8> {
    round.to_be_bytes().to_vec()
}

/// Sets a stop flag on drop, so that the background thread ends even if the test panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A writer locates records before it takes the write lock, so it must cope with a flush or a
/// snapshot moving them in between.
#[test]
fn writes_are_correct_during_flushes_and_snapshots() {
    const KEYS: u32 = 300;
    let dir = tempfile::tempdir().expect("a directory");
    let mut fixture = StoreFixture::open(dir.path());
    let store = Arc::clone(&fixture.store);
    let stop = AtomicBool::new(false);
    let rounds = std::thread::scope(|threads| {
        let _stop = StopOnDrop(&stop);
        threads.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                store.flush_now().expect("flush succeeds");
            }
        });
        let mut rounds = 0_u32;
        for _ in 0..4 {
            let frozen = fixture.store.freeze().expect("the state freezes");
            let building = threads.spawn({
                let store = Arc::clone(&store);
                let snapshots = &fixture.snapshots;
                move || build(&store, snapshots, &frozen).map(drop)
            });
            let mut index = fixture.index;
            while !building.is_finished() || !rounds.is_multiple_of(50) {
                index += 1;
                rounds += 1;
                let is_live = |number: &u32| !(number + rounds).is_multiple_of(7);
                let value = |number: u32| is_live(&number).then(|| value_of(rounds));
                let changes = (0..KEYS).filter(|number| (number + rounds).is_multiple_of(3));
                let changes = changes.map(|number| (numbered_key(number), value(number))).collect();
                let mut state_meta = fixture.store.meta();
                state_meta.applied = Some(log_id(1, index));
                fixture.store.commit(changes, state_meta).expect("write succeeds");
            }
            fixture.index = index;
            building.join().expect("no panic").expect("the snapshot is built");
        }
        rounds
    });
    let mut model = BTreeMap::new();
    for rounds in 1..=rounds {
        for number in (0..KEYS).filter(|number| (number + rounds).is_multiple_of(3)) {
            if (number + rounds).is_multiple_of(7) {
                model.remove(&numbered_key(number));
            } else {
                model.insert(numbered_key(number), value_of(rounds));
            }
        }
    }
    let model: Vec<_> = model.into_iter().collect();
    let all = |fixture: &StoreFixture| fixture.store.read(|view| view.scan(&[], None, usize::MAX));
    assert_eq!(all(&fixture).expect("read succeeds"), model);
    drop(store);
    fixture.close();
    // Reopening the store also verifies its digest.
    let fixture = StoreFixture::open(dir.path());
    assert_eq!(all(&fixture).expect("read succeeds"), model);
    fixture.close();
}

/// A flush writes to sled in several batches. A partial flush left by a crash must be discarded.
#[test]
fn partial_run_is_discarded() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut fixture = StoreFixture::open(dir.path());
    let changes: Changes =
        (0..5_000).map(|number| (numbered_key(number), Some(value_of(1)))).collect();
    fixture.commit(&changes);
    fixture.store.flush_now().expect("flush succeeds");
    let generation = dir.path().join("state/gen-000001");
    fixture.close();
    let parts = |tree: &sled::Db| tree.scan_prefix([0, 2]).keys().count();
    let (before, after) = {
        let tree = sled::Config::new()
            .path(&generation)
            .cache_capacity(1 << 20)
            .open()
            .expect("opening succeeds");
        let before = parts(&tree);
        for part in tree.scan_prefix([0, 2]) {
            let (key, body) = part.expect("read succeeds");
            let mut key = key.to_vec();
            key[5] += 1;
            tree.insert(key, body).expect("write succeeds");
        }
        tree.flush().expect("flush succeeds");
        (before, parts(&tree))
    };
    assert!(before > 5 && after == 2 * before, "{before}, {after}");
    let mut fixture = StoreFixture::open(dir.path());
    // The next flush reuses the sequence number of the interrupted one. Make it smaller, to check
    // that the interrupted flush's leftover data does not reappear.
    fixture.commit(&[(numbered_key(7), None)].into());
    fixture.close();
    let fixture = StoreFixture::open(dir.path());
    let actual =
        fixture.store.read(|view| view.scan(&[], None, usize::MAX)).expect("read succeeds");
    assert_eq!(actual.len(), 4_999);
    assert!(actual.iter().all(|(name, value)| changes[name].as_ref() == Some(value)));
    fixture.close();
}
