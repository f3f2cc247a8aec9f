//! Tests that the background scrubber finds corruption on a running replica, without false alarms.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::commands::{create_key, has_key};
use super::test_cluster::{
    TestCluster, files_with_suffix, test_deadline, wait_until, with_timeout,
};
use crate::{OpenError, RecoveryPath, Replica};

fn fast_scrub_cluster() -> TestCluster {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.scrub_interval = Duration::from_millis(20);
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_writes_cause_no_false_alarm() {
    let mut cluster = fast_scrub_cluster();
    let replica = cluster.form().await.remove(0);
    let proposals: Vec<_> = (1..=600)
        .map(|number| {
            let replica = replica.clone();
            tokio::spawn(async move { replica.propose(create_key(number), test_deadline()).await })
        })
        .collect();
    for proposal in proposals {
        proposal.await.expect("no panic").expect("the proposal commits");
    }
    wait_until("a scrub completes", || replica.status().scrubbed_at.is_some()).await;
    let fatal_error = tokio::time::timeout(Duration::from_millis(100), replica.fatal()).await;
    assert!(fatal_error.is_err(), "{fatal_error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_flushes_cause_no_false_alarm() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.scrub_interval = Duration::from_micros(100);
    let replica = cluster.form().await.remove(0);
    for number in 1..=50 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
        replica.0.store.flush().await.expect("write succeeds");
    }
    wait_until("a scrub completes", || replica.status().scrubbed_at.is_some()).await;
    let fatal_error = tokio::time::timeout(Duration::from_millis(100), replica.fatal()).await;
    assert!(fatal_error.is_err(), "{fatal_error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_state_is_detected_and_rebuilt() {
    let mut cluster = fast_scrub_cluster();
    let replica = cluster.form().await.remove(0);
    for number in 1..=20 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    replica.0.store.corrupt_record();
    let reason = with_timeout(10, replica.fatal()).await;
    assert!(reason.contains("do not match its digest"), "{reason}");
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromLog);
    assert!(report.quarantined.is_some_and(|reason| reason.contains("while it was in use")));
    wait_until("the node recovers all keys", || replica.read(|view| has_key(view, 20))).await;

    // A second corruption within an hour suggests faulty hardware, so the node must not start
    // again.
    replica.0.store.corrupt_record();
    with_timeout(10, replica.fatal()).await;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let second_attempt = cluster.open(1).await.err();
    assert!(
        matches!(second_attempt, Some(OpenError::RepeatedCorruption { .. })),
        "{second_attempt:?}"
    );
}

/// Builds two snapshots and waits until the state machine reads its records from the newer one.
/// Returns their paths, oldest first.
async fn two_snapshots(cluster: &TestCluster, replica: &Replica) -> Vec<PathBuf> {
    for number in 1..=2 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    }
    let paths = snapshots(cluster);
    assert_eq!(paths.len(), 2, "{paths:?}");
    let newer =
        paths[1].file_name().expect("the path has a file name").to_string_lossy().into_owned();
    let current = cluster.dir(1).join("state/CURRENT");
    wait_until("the newer snapshot becomes the base", || {
        fs::read_to_string(&current).is_ok_and(|text| text.contains(&newer))
    })
    .await;
    paths
}

fn snapshots(cluster: &TestCluster) -> Vec<PathBuf> {
    files_with_suffix(&cluster.dir(1).join("snapshots"), ".snapshot")
}

fn flip(path: &Path, offset: impl FnOnce(usize) -> usize) {
    let mut bytes = fs::read(path).expect("read succeeds");
    let offset = offset(bytes.len());
    bytes[offset] ^= 1;
    fs::write(path, &bytes).expect("write succeeds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_is_quarantined_and_replaced() {
    let offsets: [fn(usize) -> usize; 5] =
        [|_| 0, |_| 30, |length| length / 2, |length| length - 40, |length| length - 1];
    for offset in offsets {
        let mut cluster = fast_scrub_cluster();
        let replica = cluster.form().await.remove(0);
        let oldest = two_snapshots(&cluster, &replica).await.remove(0);
        flip(&oldest, offset);
        wait_until("the snapshot is quarantined", || !oldest.exists()).await;
        replica.propose(create_key(3), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("another one is built");
        wait_until("two snapshots exist", || snapshots(&cluster).len() == 2).await;
        drop(replica);
        with_timeout(10, cluster.stop(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_base_snapshot_counts_as_corrupt_state() {
    let mut cluster = fast_scrub_cluster();
    let replica = cluster.form().await.remove(0);
    let newer = two_snapshots(&cluster, &replica).await.remove(1);
    flip(&newer, |length| length / 2);
    let reason = with_timeout(10, replica.fatal()).await;
    assert!(reason.contains("the state is damaged"), "{reason}");
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromSnapshot);
    wait_until("the node recovers all keys", || {
        replica.read(|view| has_key(view, 1) && has_key(view, 2))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_startup_skipped_is_found_at_once() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.startup_check_bytes = 0;
    let replica = cluster.form().await.remove(0);
    let oldest = two_snapshots(&cluster, &replica).await.remove(0);
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    flip(&oldest, |length| length / 2);
    cluster.open(1).await.expect("the node restarts");
    wait_until("the snapshot is quarantined", || !oldest.exists()).await;
}
