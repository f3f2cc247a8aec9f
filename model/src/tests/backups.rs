//! Tests of the records of backups and restore drills.

use model_types::{ClusterId, KitId, Minting};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::BackupKind::{Download, Scheduled, StartedDownload};
use crate::*;

fn backup(replica: &Replica, index: u64, kind: BackupKind) -> BackupRecord {
    BackupRecord {
        id: id(index),
        kind,
        cluster: view::cluster(&replica.records).unwrap().unwrap().id,
        index,
        at: START_TIME,
        node: N2,
        node_name: "n2".into(),
        file: Some("monday.age".into()),
        contents: Some(BackupContents { state_digest: "ab".repeat(32), kits: vec![KitId(id(40))] }),
    }
}

fn drill() -> RecordDrill {
    RecordDrill {
        cluster: ClusterId(id(1)),
        index: 2,
        state_digest: [0xab; 32],
        kit: Some(KitId(id(40))),
        keys: 3,
        versions: 5,
        failed_versions: 1,
        failure: Some("one version is damaged".into()),
    }
}

/// Records a drill of a bucket, for the golden files.
pub(super) fn target_drill_history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    let target = BackupTarget {
        destination: "s3://kms/production".into(),
        endpoint: Some("https://s3.example".into()),
        recipients: ["age1a".into(), "age1b".into()].into(),
    };
    let command = replica.command(RecordTargetDrill { result: drill(), target });
    replica.run(&command).unwrap();
    (replica, vec![command])
}

pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes: [Change; _] = [
        SwitchFormat { to: 6 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        RecordBackup(backup(&replica, 1, Scheduled)).into(),
        RecordBackup(backup(&replica, 2, StartedDownload)).into(),
        RecordBackup(backup(&replica, 2, Download)).into(),
        drill().into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn records_only_gain_knowledge_and_only_complete_backups_count() {
    let mut replica = history().0;
    let made = |index, kind| backup(&replica, index, kind);
    let found = |index| BackupRecord { contents: None, ..made(index, Scheduled) };
    let cases = [
        (made(4, StartedDownload), true, 2),
        (made(4, Download), true, 4),
        (made(4, Download), false, 4),
        (made(4, StartedDownload), false, 4),
        (made(3, Download), true, 4),
        (found(5), true, 5),
        (made(5, Scheduled), true, 5),
        (found(5), false, 5),
        (BackupRecord { cluster: ClusterId(id(999)), ..made(6, Scheduled) }, true, 5),
        (made(u64::MAX, Scheduled), true, 5),
    ];
    for (backup, is_new, newest) in cases {
        assert_eq!(replica.submit(RecordBackup(backup.clone())).is_ok(), is_new, "{backup:?}");
        let stored = view::newest_backup(&replica.records).unwrap().unwrap();
        assert_eq!(stored.index, newest, "{backup:?}");
    }
    let first = view::backups(&replica.records, None, 4).unwrap();
    let rest = view::backups(&replica.records, first.last(), 4).unwrap();
    let indexes: Vec<_> = first.iter().chain(&rest).map(|backup| backup.index).collect();
    assert_eq!(indexes, [1, 2, 3, 4, 5, 6, u64::MAX]);
}

#[test]
fn a_restore_keeps_the_records_but_needs_a_new_backup() {
    let mut replica = history().0;
    let credentials = super::succession::dropped();
    replica.create_successor(&SuccessionPlan { credentials, ..plan(&replica) }).unwrap();
    assert_eq!(view::backups(&replica.records, None, 9).unwrap().len(), 2);
    assert!(view::last_drill(&replica.records).unwrap().is_some());
    assert_eq!(view::newest_backup(&replica.records).unwrap(), None);
}

#[test]
fn a_kit_does_not_cover_a_state_with_keys_under_an_earlier_kek() {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 2 });
    replica.expect_ok(create("old", |_| {}));
    replica.expect_ok(kit(40, |_| {}));
    replica.expect_ok(propose_escrowed(2, &[N1], &[40]));
    replica.expect_ok(acknowledge(2, N1));
    assert_eq!(replica.epoch_state(2), EpochState::Active);
    assert_eq!(view::covering_kits(&replica.records).unwrap(), []);
}
