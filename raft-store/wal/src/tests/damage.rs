//! Tests that corrupt, missing or swapped log files either fail to open or have no effect on the
//! contents.

use std::path::Path;

use super::model::{Change, LogModel, write_and_wait};
use super::{HOUR, IDENTITY, dir, entry, options};
use crate::fault::FaultFiles;
use crate::{Files, Log, LogOwner, OpenError, Options, PurgePoint};

/// Builds a log that has purged, recycled, truncated and full segments.
fn sample_log() -> (FaultFiles, Log) {
    let disk = FaultFiles::new();
    let log = Log::create(&dir(), options(&disk, HOUR)).unwrap();
    write_and_wait(&log, Change::Vote(b"old".to_vec()));
    write_and_wait(&log, Change::Append((1..=30).map(|index| entry(index, 1, 300)).collect()));
    write_and_wait(&log, Change::Purge(PurgePoint { index: 16, term: 1, note: b"note".to_vec() }));
    write_and_wait(&log, Change::Truncate(Some(26)));
    write_and_wait(&log, Change::Append((27..=32).map(|index| entry(index, 2, 300)).collect()));
    log.save_committed(b"committed".to_vec());
    write_and_wait(&log, Change::Append(vec![entry(33, 2, 10)]));
    write_and_wait(&log, Change::Vote(b"new".to_vec()));
    (disk, log)
}

/// Opens the log on a corrupted disk. Returns its contents, or `None` if the corruption was
/// reported.
fn try_open(image: &FaultFiles, description: &str) -> Option<LogModel> {
    match Log::open(&dir(), options(image, HOUR)) {
        Ok((log, _)) => Some(LogModel::of(&log)),
        Err(OpenError::Damaged { advice, .. }) => {
            assert!(!advice.is_empty());
            None
        }
        Err(error) => panic!("{description}: {error}"),
    }
}

/// Calls `check` on many corrupted copies of the disk, with flipped bits, zeroed pages, and
/// truncated or deleted files.
fn damage(disk: &FaultFiles, mut check: impl FnMut(&FaultFiles, &str, &Path)) {
    let image = disk.after_restart();
    for path in disk.paths() {
        let bytes = disk.bytes(&path).unwrap();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let mut try_with = |damaged: Vec<u8>, description: String| {
            // Opening a log modifies its files, so each check gets its own copy of the disk.
            let image = image.after_restart();
            image.put(&path, damaged);
            check(&image, &format!("{name}: {description}"), &path);
        };
        for at in 0..bytes.len() {
            if bytes[at] == 0 && at % 16 != 0 {
                continue;
            }
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << (at % 8);
            try_with(damaged, format!("bit {} of byte {at}", at % 8));
        }
        for page in (0..bytes.len()).step_by(512) {
            for size in [512, 4096] {
                let mut damaged = bytes.clone();
                let end = (page + size).min(bytes.len());
                damaged[page..end].fill(0);
                try_with(damaged, format!("{size} zeros at {page}"));
            }
            try_with(bytes[..page].to_vec(), format!("cut at {page}"));
        }
        let image = image.after_restart();
        image.delete(&path);
        check(&image, &format!("{name}: lost"), &path);
    }
}

#[test]
fn corruption_of_a_closed_log_is_detected_or_harmless() {
    let (disk, log) = sample_log();
    let whole = LogModel::of(&log);
    log.close().unwrap();
    assert!(disk.paths().len() >= 5, "{:?}", disk.paths());
    let mut rejected = 0;
    let mut intact = 0;
    damage(&disk, |image, description, path| {
        let segment = path.to_str().unwrap().contains("segment");
        match try_open(image, description) {
            Some(actual) => {
                assert_eq!(actual, whole, "{description}");
                assert!(
                    !(segment && description.contains("cut")),
                    "{description}: truncation went undetected"
                );
                intact += 1;
            }
            None => rejected += 1,
        }
    });
    assert!(rejected > 1000 && intact > 100, "{rejected} refused, {intact} intact");
}

#[test]
fn damage_above_the_marker_trims_the_last_batch_at_most() {
    let (disk, log) = sample_log();
    // Append two more batches that the tail marker (the file that records how far the log is
    // durable) does not include yet.
    write_and_wait(&log, Change::Append((34..=35).map(|index| entry(index, 3, 40)).collect()));
    let marked = LogModel::of(&log);
    write_and_wait(&log, Change::Append((36..=38).map(|index| entry(index, 3, 40)).collect()));
    let intact = LogModel::of(&log);
    let mut expected = vec![intact.clone()];
    for last in (35..38).rev() {
        let mut shorter = intact.clone();
        shorter.entries.retain(|index, _| *index <= last);
        expected.push(shorter);
    }
    assert_eq!(expected[3], marked);
    let mut trimmed = 0;
    damage(&disk, |image, description, _| {
        if let Some(actual) = try_open(image, description) {
            if description.contains("zeros") {
                // Zeroing the last two batches (five entries) can look like a torn write, because
                // the log has not yet recorded them as durable. Recovery may drop those entries,
                // but no earlier ones.
                assert!(actual.entries.len() >= intact.entries.len() - 5, "{description}");
                assert!(
                    actual.vote == intact.vote && actual.purged == intact.purged,
                    "{description}"
                );
            } else {
                assert!(expected.contains(&actual), "{description}: {actual:?}");
            }
            trimmed += u64::from(actual != intact);
        }
    });
    assert!(trimmed > 100, "{trimmed}");
    drop(log);
}

#[test]
fn files_of_another_log_are_rejected() {
    let (disk, log) = sample_log();
    log.close().unwrap();
    let other = Options {
        identity: LogOwner { node: 4, ..IDENTITY },
        ..options(&disk.after_restart(), HOUR)
    };
    assert!(matches!(Log::open(&dir(), other), Err(OpenError::WrongOwner { .. })));

    // Replace each segment in turn with one from a different log that has the same node ID.
    let (twin, log) = sample_log();
    log.close().unwrap();
    for path in disk.paths().iter().filter(|path| path.to_str().unwrap().contains("segment")) {
        let image = disk.after_restart();
        image.put(path, twin.bytes(path).unwrap());
        let actual = try_open(&image, "a twin's segment");
        // Swapping in a segment file from another log must be detected for the newest segment,
        // whose random salt is also stored in the `tail` file. For older segments, the swap can go
        // unnoticed if their metadata matches.
        let newest =
            disk.paths().iter().filter(|path| path.to_str().unwrap().contains("segment")).max()
                == Some(path);
        assert!(actual.is_none() || !newest, "{}", path.display());
    }
}

#[test]
fn an_entry_damaged_while_the_log_is_open_is_not_read() {
    let (disk, log) = sample_log();
    let newest = disk.paths().into_iter().filter(|p| p.to_str().unwrap().contains("segment"));
    assert!(log.read(17..=18).is_ok());
    for path in newest {
        let bytes = disk.bytes(&path).unwrap();
        let file = disk.open(&path).unwrap();
        file.write_all_at(&vec![0; bytes.len() - 128], 128).unwrap();
    }
    assert!(matches!(log.read(17..=18), Err(crate::ReadError::Damaged { index: 17 })));
}
