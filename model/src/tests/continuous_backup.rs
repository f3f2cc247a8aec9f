//! Tests of the records of continuous backup, and helpers that act as its writer.

use model_types::{ClusterId, Epoch, KitId, Minting};

use super::audit::audited;
use super::backup_before_use::set;
use super::changes::*;
use super::replica::*;
use crate::*;

/// A cluster in format 7 whose first KEK is wrapped to the kit 40.
pub(super) fn with_kit() -> Replica {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: FORMAT_7 });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    replica.expect_ok(kit(40, |_| {}));
    // A real cluster would rotate its KEK, but the other tests' changes all use the first one.
    replica.records.insert(at::escrow(Epoch(1), KitId(id(40))), trust::encode(&vec![0xe5_u8; 4]));
    replica
}

fn begin() -> BeginContinuousBackup {
    BeginContinuousBackup(IncrementSecret([3; 32]))
}

fn chain(base_index: u64) -> RecordBackupChain {
    RecordBackupChain(ChainRecord {
        cluster: ClusterId(id(1)),
        base_index,
        base_bytes: 9,
        folder: format!("chain-{base_index}"),
        recipients: [4; 32],
        at: START_TIME,
        node_name: "n1".into(),
        end: None,
    })
}

fn head(base_index: u64, index: u64) -> RecordBackupProgress {
    RecordBackupProgress(ChainHead {
        base_index,
        index,
        at: START_TIME,
        is_recoverable: true,
        ..ChainHead::default()
    })
}

fn progress(replica: &Replica) -> BackupProgress {
    view::backup_progress(&replica.records).unwrap().unwrap()
}

/// Returns the report that the present state is stored. Starts a chain if the cluster has none.
pub(super) fn store(replica: &mut Replica) -> RecordBackupProgress {
    let cluster = view::cluster(&replica.records).unwrap().unwrap().id;
    if view::backup_progress(&replica.records).unwrap().is_none() {
        replica.expect_ok(begin());
        replica.expect_ok(chain(replica.index));
    }
    let chains = view::backup_chains(&replica.records, None, 999).unwrap();
    let newest = chains.iter().rfind(|chain| chain.cluster == cluster).unwrap();
    head(newest.base_index, replica.index)
}

/// Stores the present state, and reports that.
pub(super) fn back_up(replica: &mut Replica) {
    let report = store(replica);
    replica.expect_ok(report);
}

pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = with_kit();
    let base = replica.index + 1;
    let changes: [Change; _] = [
        begin().into(),
        chain(base).into(),
        rotate("k", 1),
        head(base, base + 2).into(),
        set(true),
        rotate("k", 2),
        head(base, base + 5).into(),
        rotate("k", 3),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

fn has_backups() -> RecordBackupDestination {
    let destination = Some("/backups".into());
    RecordBackupDestination(DestinationReport::HasBackups { node: N1, destination })
}

fn unconfirmed(base_index: u64) -> RecordBackupDestination {
    RecordBackupDestination(DestinationReport::UnconfirmedChain(Box::new(chain(base_index).0)))
}

fn files_lost() -> RecordBackupDestination {
    RecordBackupDestination(DestinationReport::FilesLost { destination: "s3://b".into() })
}

/// A cluster in format 8 with `backup_before_use`, which is backed up.
fn guarded() -> Replica {
    let mut replica = with_kit();
    back_up(&mut replica);
    replica.expect_ok(set(true));
    replica.expect_ok(SwitchFormat { to: 8 });
    back_up(&mut replica);
    replica
}

pub(super) fn destination_history() -> (Replica, Vec<Command>) {
    let mut replica = guarded();
    let base = replica.index + 1;
    let changes: [Change; _] = [
        has_backups().into(),
        RequestBackup { is_new_folder: true }.into(),
        has_backups().into(),
        files_lost().into(),
        unconfirmed(base).into(),
        head(base, base + 4).into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn an_unconfirmed_chain_releases_nothing_and_a_loss_puts_the_backup_behind() {
    let mut replica = guarded();
    let is_released =
        |replica: &Replica| view::is_released_through(&replica.records, u64::MAX).unwrap();
    replica.expect_ok(has_backups());
    replica.expect_rejection(has_backups());
    replica.expect_ok(unconfirmed(replica.index));
    replica.expect_ok(rotate("k", 1));
    back_up(&mut replica);
    assert!(!is_released(&replica));
    assert!(progress(&replica).behind_since.is_some());
    assert!(!progress(&replica).head.unwrap().is_recoverable);

    replica.expect_ok(RequestBackup { is_new_folder: false });
    assert!(view::backup_destination(&replica.records, N1).unwrap().is_some());
    replica.expect_ok(RequestBackup { is_new_folder: true });
    assert_eq!(view::backup_destination(&replica.records, N1).unwrap(), None);
    assert_eq!(view::requested_backup_index(&replica.records).unwrap(), replica.index);
    replica.expect_ok(chain(replica.index));
    back_up(&mut replica);
    assert_eq!((is_released(&replica), progress(&replica).behind_since), (true, None));

    replica.expect_ok(files_lost());
    assert_eq!(progress(&replica).behind_since, Some(replica.now));
}

#[test]
fn a_restore_forgets_the_old_destinations() {
    use crate::machine::tables;
    let mut replica = destination_history().0;
    let all = tables::BACKUP_DESTINATION..=tables::BACKUP_REQUEST;
    let count =
        |replica: &Replica| replica.records.keys().filter(|key| all.contains(&key[0])).count();
    assert_eq!(count(&replica), 4);
    let credentials = super::succession::dropped();
    replica.create_successor(&SuccessionPlan { credentials, ..plan(&replica) }).unwrap();
    assert_eq!(count(&replica), 0);
}

#[test]
fn progress_only_advances_and_a_new_chain_ends_the_old_one() {
    let mut replica = with_kit();
    replica.expect_rejection(chain(1));
    let old = store(&mut replica).0.base_index;
    let new = old + 2;
    let cases: [(Change, bool); _] = [
        (begin().into(), false),
        (chain(old).into(), false),
        (chain(u64::MAX).into(), false),
        (head(old, u64::MAX).into(), false),
        (head(new, new).into(), false),
        (head(old, old + 1).into(), true),
        (head(old, old).into(), false),
        (chain(new).into(), true),
        (head(old, new + 3).into(), true),
        (head(new, new).into(), true),
        (head(old, new + 4).into(), false),
        (chain(old + 1).into(), false),
    ];
    for (change, is_accepted) in cases {
        assert_eq!(replica.submit(change.clone()).is_ok(), is_accepted, "{change:?}");
    }
    assert_eq!(progress(&replica).recoverable_through, new + 3);
    let chains = view::backup_chains(&replica.records, None, 9).unwrap();
    let ended: Vec<_> = chains.iter().map(|chain| chain.end.is_some()).collect();
    assert_eq!(ended, [true, false]);
}

#[test]
fn the_backup_is_behind_only_after_an_urgent_change() {
    let mut replica = with_kit();
    replica.expect_ok(schedule_destruction("k", None));
    back_up(&mut replica);
    replica.advance_time(MINUTE);
    assert_eq!(progress(&replica).behind_since, None);
    let earlier = store(&mut replica);
    // This tick destroys the key.
    replica.advance_time(DAY);
    replica.expect_ok(earlier);
    assert_eq!(progress(&replica).behind_since, Some(replica.now));
    back_up(&mut replica);
    assert_eq!(progress(&replica).behind_since, None);
}

#[test]
fn a_restore_keeps_the_chains_and_the_setting_but_no_progress() {
    use crate::machine::tables;
    let mut replica = history().0;
    let present = |replica: &Replica| -> Vec<u8> {
        let all = tables::INCREMENT_SECRET..=tables::PENDING_VERSION;
        all.filter(|table| replica.records.keys().any(|record| record[0] == *table)).collect()
    };
    assert_eq!(present(&replica).len(), 7);
    let credentials = super::succession::dropped();
    replica.create_successor(&SuccessionPlan { credentials, ..plan(&replica) }).unwrap();
    assert_eq!(present(&replica), [tables::BACKUP_CHAIN, tables::BACKUP_BEFORE_USE]);
}
