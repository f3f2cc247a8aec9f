//! Tests that crashes, I/O errors and full disks never lose acknowledged writes.

use std::sync::mpsc;
use std::time::Duration;

use super::model::{Change, LogModel, Outcome, Step, history, request, write_and_wait};
use super::{HOUR, dir, entry, options};
use crate::fault::{Failure, FaultFiles, Random, Unsynced};
use crate::{Log, RecoveredLog, WriteError};

/// The writes that a test run submitted before the simulated crash.
struct RunRecord {
    changes: Vec<Change>,
    /// How many of the submitted changes, counted from the first, were acknowledged.
    acknowledged: usize,
    created: bool,
}

/// Runs the steps until one fails. Only some writes are awaited, so that the others form batches.
fn run(disk: &FaultFiles, steps: &[Step], seed: u64) -> RunRecord {
    let idle = if seed.is_multiple_of(2) { Duration::ZERO } else { HOUR };
    let mut random = Random(seed);
    let mut model = LogModel::default();
    let mut run = RunRecord { changes: Vec::new(), acknowledged: 0, created: false };
    let Ok(mut log) = Log::create(&dir(), options(disk, idle)) else { return run };
    run.created = true;
    let (sender, outcomes) = mpsc::channel::<Outcome>();
    let mut outstanding = 0;
    for (number, step) in (1..).zip(steps) {
        if let Some(change) = step.change(&model, number) {
            model.apply(&change);
            run.changes.push(change.clone());
            request(&log, change, run.changes.len(), &sender);
            outstanding += 1;
        }
        let reopen = matches!(step, Step::Reopen);
        if reopen || random.below(2) == 0 || number == steps.len() as u64 {
            while outstanding > 0 {
                outstanding -= 1;
                match outcomes.recv().expect("done is called") {
                    // A completed write shows that all earlier writes are durable too. The
                    // exception is saving the commit position, which completes without waiting for
                    // the disk.
                    (number, Ok(())) => {
                        if !matches!(run.changes[number - 1], Change::Committed(_)) {
                            run.acknowledged = run.acknowledged.max(number);
                        }
                    }
                    (_, Err(_)) => return run,
                }
            }
        }
        if reopen {
            if log.close().is_err() {
                return run;
            }
            match Log::open(&dir(), options(disk, idle)) {
                Ok((opened, _)) => log = opened,
                Err(_) => return run,
            }
        }
    }
    run
}

impl RunRecord {
    /// Returns every valid log state after recovery: all acknowledged writes, plus any prefix of
    /// the others.
    fn outcomes(&self) -> Vec<LogModel> {
        let mut model = LogModel::default();
        let mut outcomes = Vec::new();
        for (number, change) in self.changes.iter().enumerate() {
            if number >= self.acknowledged {
                outcomes.push(model.clone());
                if let Change::Append(entries) = change {
                    outcomes.extend((1..entries.len()).map(|count| {
                        let mut partly = model.clone();
                        partly.apply(&Change::Append(entries[..count].to_vec()));
                        partly
                    }));
                }
            }
            model.apply(change);
        }
        outcomes.push(model);
        outcomes
    }

    /// Whether recovery may return this commit position. Commit positions are written lazily with
    /// the next append or vote, so it must be at least as new as the last one that an acknowledged
    /// append or vote followed.
    fn may_be_committed(&self, committed: Option<&Vec<u8>>) -> bool {
        let written = self.changes[..self.acknowledged]
            .iter()
            .rposition(|change| matches!(change, Change::Append(_) | Change::Vote(_)));
        let mut candidates = vec![None];
        for (number, change) in self.changes.iter().enumerate() {
            if let Change::Committed(committed) = change {
                if written.is_some_and(|written| number < written) {
                    candidates.clear();
                }
                candidates.push(Some(committed));
            }
        }
        candidates.contains(&committed)
    }

    fn check(&self, actual: &LogModel, recovered: &RecoveredLog, replay: &str) {
        assert!(
            self.outcomes().contains(actual),
            "{replay}: missing or unexpected data\n{actual:?}"
        );
        assert!(self.may_be_committed(recovered.committed.as_ref()), "{replay}: committed");
    }
}

#[test]
fn a_crash_at_every_operation_loses_nothing_acknowledged() {
    let mut trimmed = 0;
    for seed in 0..14 {
        let steps = history(seed, 30);
        let intact = FaultFiles::new();
        run(&intact, &steps, seed);
        for crash in 0..intact.operations() {
            let disk = FaultFiles::new();
            disk.crash_at(crash);
            let run = run(&disk, &steps, seed);
            for unsynced in
                [Unsynced::Lost, Unsynced::Kept, Unsynced::Torn(crash), Unsynced::Torn(!crash)]
            {
                let replay = format!("seed {seed}, crash at {crash}, {unsynced:?}");
                trimmed += u64::from(check_crash(&run, &disk.after_crash(unsynced), &replay));
            }
        }
    }
    assert!(trimmed > 100, "too few torn tails: {trimmed}");
}

/// Checks that the log recovers correctly from a crashed disk. Returns whether a torn tail was
/// trimmed.
fn check_crash(run: &RunRecord, disk: &FaultFiles, replay: &str) -> bool {
    let image = disk.after_restart();
    let (log, recovered) = match Log::open(&dir(), options(&image, HOUR)) {
        Ok(opened) => opened,
        Err(_) if !run.created => return false,
        Err(error) => panic!("{replay}: {error}"),
    };
    let mut model = LogModel::of(&log);
    run.check(&model, &recovered, replay);

    // Crash again during recovery, which must not lose acknowledged writes either.
    let recovery = image.operations();
    let again = disk.after_restart();
    let mut random = Random(recovery + recovered.trimmed_bytes);
    again.crash_at(random.below(recovery));
    assert!(Log::open(&dir(), options(&again, HOUR)).is_err(), "{replay}: in the recovery");
    let again = again.after_crash(Unsynced::Torn(random.below(u64::MAX)));
    let (twice, recovered_twice) = Log::open(&dir(), options(&again, HOUR))
        .unwrap_or_else(|error| panic!("{replay}: {error}"));
    run.check(&LogModel::of(&twice), &recovered_twice, &format!("{replay}, twice"));

    // Overwrite the end of the log with shorter entries, and check that no discarded entry
    // reappears after another crash.
    for step in [
        Step::Append { count: 2, length: 8 },
        Step::Truncate { back: 4 },
        Step::Append { count: 1, length: 8 },
    ] {
        let change = step.change(&model, 1000).unwrap();
        model.apply(&change);
        write_and_wait(&log, change);
    }
    let (reopened, _) = Log::open(&dir(), options(&image.after_crash(Unsynced::Lost), HOUR))
        .unwrap_or_else(|error| panic!("{replay}, after more: {error}"));
    assert_eq!(LogModel::of(&reopened), model, "{replay}, after more");
    recovered.trimmed_bytes > 0
}

/// If the first of three records in a batch is torn, all three are trimmed. Writing a new entry of
/// the same size must not revive the other two.
#[test]
fn trimmed_records_never_become_valid_again() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    write_and_wait(&log, Change::Append(vec![entry(1, 1, 40)]));
    write_and_wait(&log, Change::Append((2..=4).map(|index| entry(index, 1, 40)).collect()));
    let path = dir().join("segment-0000000001.wal");
    let mut bytes = disk.bytes(&path).unwrap();
    let torn = bytes.windows(40).position(|window| window == entry(2, 1, 40).payload).unwrap();
    bytes[torn] ^= 1;
    disk.put(&path, bytes);
    let disk = disk.after_restart();
    let (log, recovered) = Log::open(&dir(), options(&disk, HOUR)).unwrap();
    assert_eq!((recovered.last, recovered.trimmed_bytes), (Some((1, 1)), 3 * 80));
    write_and_wait(&log, Change::Append(vec![entry(2, 1, 40)]));
    let (log, recovered) =
        Log::open(&dir(), options(&disk.after_crash(Unsynced::Lost), HOUR)).unwrap();
    assert_eq!(recovered.last, Some((2, 1)));
    assert_eq!(log.read(..).unwrap(), [entry(1, 1, 40), entry(2, 1, 40)]);
}

#[test]
fn an_error_is_final_and_loses_nothing_acknowledged() {
    for seed in 0..6 {
        let steps: Vec<_> = history(seed, 25);
        let intact = FaultFiles::new();
        run(&intact, &steps, seed);
        for operation in 0..intact.operations() {
            for failure in [Failure::Io, Failure::Full] {
                let replay = format!("seed {seed}, {failure:?} at {operation}");
                let disk = FaultFiles::new();
                disk.fail_at(operation, failure);
                let run = run(&disk, &steps, seed);
                // Restart without a power loss. Everything that recovery then finds must be
                // durable, even though the failed fsync left pages in the cache that are marked
                // clean but are not on disk.
                let restarted = disk.after_restart();
                let opened = Log::open(&dir(), options(&restarted, HOUR));
                if !run.created && opened.is_err() {
                    continue;
                }
                let (log, recovered) = opened.unwrap_or_else(|error| panic!("{replay}: {error}"));
                let actual = LogModel::of(&log);
                run.check(&actual, &recovered, &replay);
                let lost = restarted.after_crash(Unsynced::Lost);
                let (log, _) = Log::open(&dir(), options(&lost, HOUR))
                    .unwrap_or_else(|error| panic!("{replay}, power lost: {error}"));
                assert_eq!(LogModel::of(&log), actual, "{replay}, power lost");
            }
        }
    }
}

#[test]
fn failed_log_rejects_further_writes() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    write_and_wait(&log, Change::Append(vec![entry(1, 1, 16)]));
    disk.fail_at(disk.operations() + 1, Failure::Io);
    let (sender, outcomes) = mpsc::channel();
    let waiting = sender.clone();
    log.on_durable(2, Box::new(move |outcome| waiting.send((9, outcome)).unwrap()));
    for number in 1..=3 {
        let change = Change::Append(vec![entry(1 + number, 1, 16)]);
        request(&log, change, usize::try_from(number).unwrap(), &sender);
    }
    request(&log, Change::Vote(vec![1]), 4, &sender);
    drop(sender);
    let outcomes: Vec<_> = outcomes.iter().take(5).collect();
    assert_eq!(outcomes.len(), 5);
    for (_, outcome) in outcomes {
        assert!(matches!(outcome, Err(WriteError::Poisoned { .. })), "{outcome:?}");
    }
    assert_eq!(log.durable_index(), 1);
    assert!(log.close().is_err());
}

#[test]
fn a_full_disk_stops_the_log_only_when_a_segment_is_needed() {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    disk.set_capacity(Some(0));
    let (sender, outcomes) = mpsc::channel();
    let mut last = 0;
    let error = loop {
        request(&log, Change::Append(vec![entry(last + 1, 1, 100)]), 0, &sender);
        match outcomes.recv().unwrap().1 {
            Ok(()) => last += 1,
            Err(error) => break error,
        }
    };
    assert!(last > 20, "{last}: the segment had room");
    assert!(matches!(error, WriteError::Poisoned { .. }));
    drop(log);
    disk.set_capacity(None);
    let (log, _) = Log::open(&dir(), options(&disk, HOUR)).unwrap();
    assert!(log.durable_index() >= last);
    write_and_wait(&log, Change::Append(vec![entry(log.durable_index() + 1, 1, 100)]));
}
