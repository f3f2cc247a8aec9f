//! Tests that a store that was opened through its indexes never returns missing or older records.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use model::{Records, StateReadError};
use tempfile::TempDir;

use super::{StoreFixture, numbered_key, value_of};
use crate::state::build;
use crate::tests::test_cluster::{files_with_suffix, wait_until};

/// Keys below this number are rewritten in two sorted runs. The others are only in the snapshot.
const REWRITTEN: u32 = 1_000;
const KEYS: u32 = 2_000;

fn indexes(dir: &Path) -> Vec<PathBuf> {
    ["state", "snapshots"].map(|part| files_with_suffix(&dir.join(part), ".index")).concat()
}

pub(super) fn remove_all(dir: &Path) {
    for path in indexes(dir) {
        fs::remove_file(path).unwrap();
    }
}

/// Creates a closed store, in which layer `n` has the value `first_value + n`.
fn layered_store(first_value: u32) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = StoreFixture::open(dir.path());
    for (layer, keys) in (0..).zip([KEYS, REWRITTEN, REWRITTEN]) {
        let record = |number| (numbered_key(number), Some(value_of(first_value + layer)));
        fixture.commit(&(0..keys).map(record).collect());
        if layer == 0 {
            build(&fixture.store, &fixture.snapshots, &fixture.store.freeze().unwrap()).unwrap();
        }
        fixture.store.flush_now().unwrap();
    }
    fixture.close();
    assert_eq!(indexes(dir.path()).len(), 2);
    dir
}

fn get(fixture: &StoreFixture, number: u32) -> Result<Option<Vec<u8>>, StateReadError> {
    fixture.store.read(|view| view.get(&numbered_key(number)))
}

/// Replaces or removes the first chunk of the newest run, so that sled's own checksums still match.
fn replace_newest_chunk(dir: &Path, with_older: bool) {
    let first_chunk = |run| [0, 2, 0, 0, 0, run, 1, 0, 0, 0, 0];
    let mut config =
        crate::Config::new(dir, model_types::NodeId(1), super::CLUSTER, super::LINEAGE);
    config.sled_cache_bytes = 1 << 20;
    let (generations, snapshots) = crate::recovery::open_directories(&config).unwrap();
    let tree = generations.open(&generations.current().unwrap().unwrap(), &snapshots).unwrap().tree;
    tree.remove(first_chunk(2)).unwrap().expect("the chunk exists");
    if with_older {
        tree.insert(first_chunk(2), tree.get(first_chunk(1)).unwrap().unwrap()).unwrap();
    }
    tree.flush().unwrap();
}

/// Asserts that the store opens without noticing the damage, stops when record `damaged` is read,
/// and finds the damage at the next startup.
fn assert_found_in_use(dir: &Path, damaged: u32) {
    let fixture = StoreFixture::open_unverified(dir, 1 << 20).expect("startup reads no chunks");
    assert_eq!(get(&fixture, REWRITTEN - 1).unwrap(), Some(value_of(2)));
    get(&fixture, damaged).expect_err("the record is neither missing nor older");
    get(&fixture, REWRITTEN - 1).expect_err("all later reads fail");
    let reason = fixture.store.fatal().raised().now_or_never().expect("the replica stops");
    assert!(reason.contains("the state is damaged"), "{reason}");
    fixture.close();
    assert!(StoreFixture::open_unverified(dir, 1 << 20).is_err());
}

#[test]
fn a_chunk_that_sled_lost_or_rolled_back_is_an_error() {
    for with_older in [false, true] {
        let dir = layered_store(0);
        replace_newest_chunk(dir.path(), with_older);
        assert_found_in_use(dir.path(), 0);
    }
}

#[test]
fn a_valid_chunk_of_another_snapshot_is_an_error() {
    let [dir, other] = [0, 10].map(layered_store);
    let [ours, theirs] = [&dir, &other].map(|dir| {
        let fixture = StoreFixture::open(dir.path());
        let snapshot = fixture.snapshots.newest().unwrap();
        fixture.close();
        snapshot
    });
    let [.., chunk, next] = &ours.contents.chunks[..] else { panic!("too few chunks") };
    let range = usize::try_from(chunk.offset).unwrap()..usize::try_from(next.offset).unwrap();
    let mut bytes = fs::read(&ours.path).unwrap();
    bytes[range.clone()].copy_from_slice(&fs::read(theirs.path).unwrap()[range]);
    fs::write(&ours.path, bytes).unwrap();
    assert_found_in_use(dir.path(), chunk.ordinal.try_into().unwrap());
}

#[test]
fn without_an_index_startup_finds_the_damage() {
    let dir = layered_store(0);
    replace_newest_chunk(dir.path(), true);
    remove_all(dir.path());
    assert!(StoreFixture::open_unverified(dir.path(), 1 << 20).is_err());
}

#[test]
fn the_indexes_of_other_data_are_ignored_and_replaced() {
    let [dir, other] = [0, 10].map(layered_store);
    let read_all =
        || indexes(dir.path()).iter().map(|path| fs::read(path).unwrap()).collect::<Vec<_>>();
    let saved = read_all();
    for (theirs, ours) in indexes(other.path()).iter().zip(indexes(dir.path())) {
        fs::copy(theirs, ours).unwrap();
    }
    assert_ne!(read_all(), saved);
    StoreFixture::open(dir.path()).close();
    assert_eq!(read_all(), saved);
}

#[tokio::test]
async fn entries_that_are_slow_to_apply_are_flushed() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = StoreFixture::open(dir.path());
    for index in [2, 4] {
        for _ in 0..2 {
            fixture.commit(&[(numbered_key(0), Some(value_of(0)))].into());
            fixture.store.record_apply_time(Duration::from_millis(1_200));
        }
        wait_until("the state is flushed", || fixture.store.durable_index() == index).await;
    }
    fixture.close();
}
