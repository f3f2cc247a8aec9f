//! Tests that the log matches its reference model on a fault-free disk.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use proptest::prelude::*;

use super::model::{Change, LogModel, Step, history, request, step, write_and_wait};
use super::{HOUR, IDENTITY, dir, entry, options};
use crate::fault::{FaultFiles, Operation, Unsynced};
use crate::{Entry, Log, OpenError, Options, PurgePoint, WriteError};

fn assert_matches_model(steps: &[Step], reopen: impl Fn(Option<Log>) -> Log) {
    let mut log = reopen(None);
    let mut model = LogModel::default();
    let mut committed = None;
    for (number, step) in (1..).zip(steps) {
        if let Step::Reopen = step {
            log = reopen(Some(log));
            assert_eq!(log.state().committed, committed);
        }
        if let Some(change) = step.change(&model, number) {
            model.apply(&change);
            if let Change::Committed(bytes) = &change {
                committed = Some(bytes.clone());
            }
            write_and_wait(&log, change);
        }
        assert_eq!(LogModel::of(&log), model, "after step {number}");
    }
    assert_eq!(LogModel::of(&reopen(Some(log))), model, "after the last");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn log_matches_the_model(steps in prop::collection::vec(step(), 1..60)) {
        let disk = FaultFiles::new();
        assert_matches_model(&steps, |log| match log {
            None => Log::create(&dir(), options(&disk, Duration::ZERO)).unwrap(),
            Some(log) => {
                log.close().unwrap();
                Log::open(&dir(), options(&disk, Duration::ZERO)).unwrap().0
            }
        });
    }
}

#[test]
fn a_real_directory_holds_a_log() {
    for seed in 0..3 {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("wal");
        let options =
            || Options { segment_bytes: 8192, cache_bytes: 512, ..Options::new(IDENTITY) };
        assert_matches_model(&history(seed, 40), |log| match log {
            None => Log::create(&dir, options()).unwrap(),
            Some(log) => {
                log.close().unwrap();
                Log::open(&dir, options()).unwrap().0
            }
        });
        assert!(matches!(Log::create(&dir, options()), Err(OpenError::NotEmpty { .. })));
    }
}

#[test]
fn sixty_four_writers_share_their_syncs() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    let before = log.stats();
    disk.set_delay(Operation::Sync, Duration::from_millis(2));
    let (sender, outcomes) = mpsc::channel();
    for index in 1..=64 {
        request(&log, Change::Append(vec![entry(index, 1, 16)]), 0, &sender);
    }
    drop(sender);
    let outcomes: Vec<_> = outcomes.iter().collect();
    assert!(outcomes.len() == 64 && outcomes.iter().all(|(_, outcome)| outcome.is_ok()));
    let after = log.stats();
    assert_eq!(after.appended - before.appended, 64);
    assert!(after.syncs - before.syncs <= 8, "{after:?}");
    assert_eq!(log.durable_index(), 64);
}

#[test]
fn tail_marker_is_updated_when_idle() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, Duration::from_millis(10))).unwrap();
    write_and_wait(&log, Change::Append(vec![entry(1, 1, 16)]));
    while !marker_covers(&disk, 1) {
        std::thread::yield_now();
    }
}

#[test]
fn tail_marker_is_delayed_after_a_large_batch() {
    let disk = FaultFiles::new();
    let idle = Duration::from_millis(20);
    let options = Options { segment_bytes: 64 << 10, ..options(&disk, idle) };
    let log = Log::create(&dir(), options).unwrap();
    let started_at = Instant::now();
    write_and_wait(&log, Change::Append(vec![entry(1, 1, 4096)]));
    while !marker_covers(&disk, 1) {
        std::thread::yield_now();
    }
    assert!(started_at.elapsed() >= 5 * idle);
}

/// Whether the log's tail marker file records entry `index` as durable. Tests this by erasing the
/// entry in a copy of the disk: the log then fails to open only if the entry was recorded.
fn marker_covers(disk: &FaultFiles, index: u64) -> bool {
    let image = disk.after_restart();
    let path = dir().join("segment-0000000001.wal");
    let mut bytes = image.bytes(&path).unwrap();
    let start =
        128 + usize::try_from(u32::from_le_bytes(bytes[128..132].try_into().unwrap())).unwrap();
    bytes[start + 40..].fill(0);
    image.put(&path, bytes);
    match Log::open(&dir(), options(&image, HOUR)) {
        Ok((_, recovered)) => recovered.last.is_some_and(|(last, _)| last >= index),
        Err(_) => true,
    }
}

#[test]
fn segments_are_recycled_and_readers_do_not_notice() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    #[expect(clippy::disallowed_methods, reason = "the thread is joined below")]
    let reader = std::thread::spawn({
        let log = log.clone();
        move || {
            loop {
                let entries =
                    log.read(..).expect("a concurrent purge is not reported as corruption");
                for pair in entries.windows(2) {
                    assert_eq!(pair[0].index + 1, pair[1].index);
                }
                for actual in &entries {
                    assert_eq!(*actual, entry(actual.index, 1, 300));
                }
                if entries.last().is_some_and(|entry| entry.index == 600) {
                    return;
                }
            }
        }
    });
    for index in 1..=600 {
        write_and_wait(&log, Change::Append(vec![entry(index, 1, 300)]));
        if index % 20 == 0 && index < 600 {
            write_and_wait(
                &log,
                Change::Purge(PurgePoint { index: index - 5, term: 1, note: vec![] }),
            );
        }
    }
    reader.join().unwrap();
    assert!(log.stats().segments <= 4, "{:?}", log.stats());
    assert!(disk.count(Operation::Create) <= 40, "{}", disk.count(Operation::Create));
    assert!(disk.paths().len() <= 8, "{:?}", disk.paths());
    // Recycled segments still contain old records past the write position. Recovery must ignore
    // them.
    let (reopened, _) =
        Log::open(&dir(), options(&disk.after_crash(Unsynced::Lost), HOUR)).unwrap();
    assert_eq!(LogModel::of(&reopened), LogModel::of(&log));
}

#[test]
fn range_reads_and_durability_callbacks_work() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    let (sender, outcomes) = mpsc::channel();
    let waiting = sender.clone();
    log.on_durable(3, Box::new(move |outcome| waiting.send((3, outcome)).unwrap()));
    write_and_wait(&log, Change::Append((1..=2).map(|index| entry(index, 1, 400)).collect()));
    assert!(outcomes.try_recv().is_err());
    write_and_wait(&log, Change::Append((3..=9).map(|index| entry(index, 2, 400)).collect()));
    assert!(matches!(outcomes.recv(), Ok((3, Ok(())))));
    log.on_durable(9, Box::new(move |outcome| sender.send((9, outcome)).unwrap()));
    assert!(matches!(outcomes.try_recv(), Ok((9, Ok(())))), "at once");

    let indexes = |entries: Vec<Entry>| entries.iter().map(|e| e.index).collect::<Vec<_>>();
    assert_eq!(indexes(log.read(2..5).unwrap()), [2, 3, 4]);
    assert_eq!(indexes(log.read(8..100).unwrap()), [8, 9]);
    assert!(log.read(10..).unwrap().is_empty() && log.read(..1).unwrap().is_empty());
    assert_eq!(log.entry_sizes(8..), [(8, 400), (9, 400)]);

    let (sender, outcomes) = mpsc::channel();
    request(&log, Change::Append(vec![entry(11, 2, 1)]), 0, &sender);
    let rejected = outcomes.recv().unwrap().1;
    assert!(matches!(rejected, Err(WriteError::OutOfOrder { expected: 10, found: 11 })));
    write_and_wait(&log, Change::Append(vec![entry(10, 2, 1)]));
    let other = log.clone();
    log.close().unwrap();
    request(&other, Change::Append(vec![entry(11, 2, 1)]), 0, &sender);
    assert!(matches!(outcomes.recv().unwrap().1, Err(WriteError::Closed)));
}

#[test]
fn purged_entries_stay_on_disk_unless_their_files_are_retired() {
    const SECRET: &[u8] = b"a wrapped key";
    // These lengths leave the purged secret in the open segment, in a spare, and in the part of a
    // reused segment that is not overwritten yet.
    for later_entries in 0..=5 {
        let folder = tempfile::tempdir().unwrap();
        let options = Options { segment_bytes: 4096, ..Options::new(IDENTITY) };
        let log = Log::create(folder.path(), options).unwrap();
        let is_on_disk = || {
            let files = std::fs::read_dir(folder.path()).unwrap();
            let mut contents = files.map(|file| std::fs::read(file.unwrap().path()).unwrap());
            contents.any(|bytes| bytes.windows(SECRET.len()).any(|window| window == SECRET))
        };
        let purge = |index| Change::Purge(PurgePoint { index, term: 1, note: Vec::new() });
        let secret = Entry { index: 1, term: 1, payload: [&[1; 3000], SECRET].concat() };
        write_and_wait(&log, Change::Append(vec![secret]));
        let last = 1 + later_entries;
        for index in 2..=last {
            write_and_wait(&log, Change::Append(vec![entry(index, 1, 2100)]));
            write_and_wait(&log, purge(index - 1));
        }
        assert!(is_on_disk(), "{later_entries}");
        write_and_wait(&log, Change::RetireFiles);
        assert_eq!(log.stats().retired_upto, Some(last));
        write_and_wait(&log, purge(last));
        assert_eq!(log.stats().retired_upto, None);
        assert!(!is_on_disk(), "{later_entries}");
    }
}
