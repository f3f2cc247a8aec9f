//! Tests that a backup is a complete, consistent copy of the state, and that corrupt backups are
//! rejected.

use model::Records;
use std::io::{self, Read};

use super::commands::{CLUSTER, LINEAGE, create_key, has_key};
use super::test_cluster::{TestCluster, test_deadline, wait_until, with_timeout};
use crate::Replica;
use crate::backup::{self, BackupRecords, BackupSummary};

fn read_records(mut file: &[u8]) -> io::Result<(BackupSummary, BackupRecords)> {
    BackupRecords::read(&mut file, tempfile::tempfile()?)
}

async fn export_backup(replica: &Replica) -> (Vec<u8>, BackupSummary) {
    let export = replica.export(test_deadline()).await.expect("the export succeeds");
    let index = export.index();
    let bytes = export.bytes();
    let mut file = Vec::new();
    let summary = export.copy_to(&mut file).expect("the data is intact");
    assert_eq!((summary.index, file.len() as u64), (index, bytes));
    (file, summary)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_is_a_point_in_time_copy() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    for number in 1..=400 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    let before = replica.status();
    // Write during the export. Each write must be either fully in the backup or absent.
    let writing = tokio::spawn({
        let replica = replica.clone();
        async move {
            for number in 401..=600 {
                replica
                    .propose(create_key(number), test_deadline())
                    .await
                    .expect("the proposal commits");
            }
        }
    });
    let (file, summary) = export_backup(&replica).await;
    writing.await.expect("the writer task succeeds");
    assert_eq!((summary.cluster, summary.lineage), (CLUSTER, LINEAGE));
    assert!(summary.index >= before.applied_index);

    let (restored, records) = read_records(&file).expect("the backup restores");
    let all = records.scan(&[], None, usize::MAX).expect("read succeeds");
    assert_eq!(all.len() as u64, summary.records);
    assert_eq!(records.scan(&[], Some(&all[99].0), 200).unwrap(), all[100..300]);
    let keys = (1..=600).filter(|number| has_key(&records, *number)).count();
    assert_eq!(restored, summary);
    assert!((400..=600).contains(&keys), "{keys}");

    // With no concurrent writes, the backup's digest equals the replica's.
    let (_, summary) = export_backup(&replica).await;
    let status = replica.status();
    assert_eq!(summary.digest, status.state_digest.value);
    assert_eq!(summary.index, status.state_digest.index);
    with_timeout(10, cluster.stop(1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_backup_is_rejected() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    for number in 1..=3 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    let (file, _) = export_backup(&replica).await;
    with_timeout(10, cluster.stop(1)).await;

    assert!(backup::inspect(file.as_slice()).is_ok());
    for at in 0..file.len() {
        let mut bad = file.clone();
        bad[at] ^= 1 << (at % 8);
        assert!(backup::inspect(bad.as_slice()).is_err(), "byte {at} was flipped");
    }
    for length in 0..file.len() {
        let error = backup::inspect(&file[..length]).expect_err("the backup is truncated");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "at {length}: {error}");
    }
    let longer = file.as_slice().chain(&b"\0"[..]);
    assert!(backup::inspect(longer).is_err(), "a byte was added");
    let mut bad = file.clone();
    bad[file.len() / 2] ^= 1;
    assert!(read_records(&bad).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_stays_readable_after_its_snapshot_is_replaced() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    let export = replica.export(test_deadline()).await.expect("the export succeeds");
    for number in 1..=4 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    }
    let index = export.index();
    assert_eq!(export.copy_to(&mut io::sink()).expect("the data is intact").index, index);
    with_timeout(10, cluster.stop(1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_is_built_after_its_request_has_timed_out() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    let index = replica.status().applied_index;
    let built = replica.snapshot(tokio::time::Instant::now()).await;
    assert!(matches!(built, Err(crate::SnapshotError::Timeout)), "{built:?}");
    wait_until("the snapshot is built", || replica.status().snapshot_index >= index).await;
    wait_until("the build ends", || replica.status().snapshot_progress.is_none()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_snapshot_is_not_exported() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.first_scrub_pause = std::time::Duration::MAX;
    let replica = cluster.form().await.remove(0);
    let (file, _) = export_backup(&replica).await;
    let snapshots = &replica.0.snapshots;
    with_timeout(10, cluster.stop(1)).await;
    for at in 0..file.len() {
        let (snapshot, source) = snapshots.open_newest().unwrap().unwrap();
        let mut bad = file.clone();
        bad[at] ^= 1;
        snapshots.disk().open(&snapshot.path).unwrap().write_all_at(&bad, 0).unwrap();
        let copied = backup::SnapshotExport::new(snapshot, source).copy_to(&mut io::sink());
        assert!(copied.is_err(), "byte {at} was flipped");
    }
}
