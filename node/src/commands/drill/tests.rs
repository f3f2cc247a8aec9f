//! Drills a backup whose checksums are right, but whose key versions or KEKs were already damaged.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use model::{Changes, Records, view};
use model_types::NodeId;
use raft_store::backup::BackupRecords;

use super::*;
use crate::commands::backup_source::load;

const RELEASED: &str = "../chaos-tests/tests/released/stored/8cabff0/embedded-clean.tar.xz";

#[test]
fn a_damaged_or_missing_version_fails_the_drill() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter();
    let (backup, kit) = released_backup();

    let keys = view::all_keys(&backup.records, None, 10_000).unwrap();
    let key = keys.iter().find(|key| &*key.name == "key-14").unwrap();
    // This version is disabled, and is not the primary one.
    let version = view::versions(&backup.records, key.id, None, 1).unwrap().remove(0);
    let blob = version.wrapped.unwrap().blob;
    let records = backup.records.scan(&[], None, 1 << 20).unwrap();
    let damaged = records.into_iter().filter_map(|(name, mut value)| {
        let start = value.windows(blob.len()).position(|bytes| bytes == blob)?;
        value[start + blob.len() - 1] ^= 1;
        Some((name, Some(value)))
    });
    let damaged: Changes = damaged.collect();
    let drill = |changes: &Changes| {
        let scratch = tempfile::tempdir().unwrap();
        let backup = with_changes(&backup, changes);
        let report = rehearse(&backup, &kit, scratch.path(), &CancellationToken::new()).unwrap();
        assert!(list(scratch.path()).is_empty());
        assert!(!report.passed);
        report
    };

    let report = drill(&damaged);
    let failed: Vec<_> = report.results.failed.iter().map(ToString::to_string).collect();
    assert_eq!(failed, ["default/key-14 version 1"], "{:?}", report.failure);
    assert_eq!(report.to_record().failed_versions, 1);

    let missing = damaged.into_keys().map(|name| (name, None)).collect();
    let failure = drill(&missing).failure.unwrap();
    assert!(failure.ends_with(&format!("has only {}", report.results.versions - 1)), "{failure}");
}

#[test]
fn a_long_failure_is_shortened_between_characters() {
    let report = DrillReport { failure: Some("€".repeat(100)), ..DrillReport::default() };
    assert_eq!(report.to_record().failure, Some("€".repeat(84) + "..."));
}

#[test]
fn either_copy_of_a_kek_restores_a_backup() {
    const ESCROW_TABLE: u8 = 22;
    const SECOND_ESCROW_TABLE: u8 = 144;
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter();
    let (backup, kit) = released_backup();
    let escrow = backup.records.scan(&[ESCROW_TABLE], None, 100).unwrap();
    let with_wrong_copies = |tables: &[u8]| {
        let mut changes = Changes::new();
        for table in [ESCROW_TABLE, SECOND_ESCROW_TABLE] {
            for (mut name, mut value) in escrow.clone() {
                name[0] = table;
                *value.last_mut().unwrap() ^= u8::from(tables.contains(&table));
                changes.insert(name, Some(value));
            }
        }
        with_changes(&backup, &changes)
    };
    let scratch = tempfile::tempdir().unwrap();
    let backup = with_wrong_copies(&[ESCROW_TABLE]);
    let report = rehearse(&backup, &kit, scratch.path(), &CancellationToken::new()).unwrap();
    assert!(report.passed, "{:?}", report.failure);
    let check = |tables| check_kit(&with_wrong_copies(tables).records, &kit);
    check(&[SECOND_ESCROW_TABLE]).unwrap();
    check(&[ESCROW_TABLE, SECOND_ESCROW_TABLE]).unwrap_err();
}

fn released_backup() -> (LoadedBackup, KitPrivateKey) {
    let folder = tempfile::tempdir().unwrap();
    // `tar` would need the `xz` program, which a minimal system lacks.
    let tar =
        Command::new("python3").args(["-m", "tarfile", "-e", RELEASED]).arg(folder.path()).status();
    assert!(tar.unwrap().success());
    let beside = folder.path().join("embedded-clean/beside");
    let kit = cli::kit::combine(list(&beside.join("kit"))).unwrap();
    let file = beside.join("whole.backup");
    let identity = vec![beside.join("second.key")];
    let state = cli::backup::StateSelection::default();
    let (backup, _) =
        load(&cli::backup::Verify { file, identity, scratch: None, state }, Purpose::Verify)
            .unwrap();
    (backup, kit)
}

/// A backup is a snapshot, so the snapshot of a new replica is a backup with valid checksums.
fn with_changes(backup: &LoadedBackup, changes: &Changes) -> LoadedBackup {
    let LoadedBackup { records, summary, cluster, .. } = backup;
    let folder = tempfile::tempdir().unwrap();
    let config = raft_store::Config::new(folder.path(), NodeId(1), cluster.id, cluster.lineage);
    raft_store::seed_replica(&config, (summary.term, summary.index), records, changes).unwrap();
    let files = list(&folder.path().join("snapshots"));
    let file = files.iter().find(|file| file.extension() == Some("snapshot".as_ref())).unwrap();
    let scratch = tempfile::tempfile().unwrap();
    let (summary, records) = BackupRecords::read(&mut File::open(file).unwrap(), scratch).unwrap();
    LoadedBackup::new("the changed backup", records, summary).unwrap()
}

fn list(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect()
}
