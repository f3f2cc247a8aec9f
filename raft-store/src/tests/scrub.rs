//! Tests that the background scrubber finds corruption on a running replica, without false alarms.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, files_with_suffix, test_deadline, wait_until, within};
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
    let still = tokio::time::timeout(Duration::from_millis(100), replica.fatal()).await;
    assert!(still.is_err(), "{still:?}");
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
    let still = tokio::time::timeout(Duration::from_millis(100), replica.fatal()).await;
    assert!(still.is_err(), "{still:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_state_is_detected_and_rebuilt() {
    let mut cluster = fast_scrub_cluster();
    let replica = cluster.form().await.remove(0);
    for number in 1..=20 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    replica.0.store.corrupt_record();
    let why = within(10, replica.fatal()).await;
    assert!(why.contains("do not match its digest"), "{why}");
    drop(replica);
    within(10, cluster.stop(1)).await;

    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromLog);
    assert!(report.quarantined.is_some_and(|why| why.contains("while it was in use")));
    wait_until("the node recovers all keys", || replica.read(|view| has_key(view, 20))).await;

    // A second corruption within an hour suggests faulty hardware, so the node must not start
    // again.
    replica.0.store.corrupt_record();
    within(10, replica.fatal()).await;
    drop(replica);
    within(10, cluster.stop(1)).await;
    let again = cluster.open(1).await.err();
    assert!(matches!(again, Some(OpenError::RepeatedCorruption { .. })), "{again:?}");
}

/// Builds two snapshots and waits until the newer one is the state's base. Returns their paths,
/// oldest first.
async fn two_snapshots(cluster: &TestCluster, replica: &Replica) -> Vec<PathBuf> {
    for number in 1..=2 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    }
    let found = snapshots(cluster);
    assert_eq!(found.len(), 2, "{found:?}");
    let newer =
        found[1].file_name().expect("the path has a file name").to_string_lossy().into_owned();
    let current = cluster.dir(1).join("state/CURRENT");
    wait_until("the newer snapshot becomes the base", || {
        fs::read_to_string(&current).is_ok_and(|text| text.contains(&newer))
    })
    .await;
    found
}

fn snapshots(cluster: &TestCluster) -> Vec<PathBuf> {
    files_with_suffix(&cluster.dir(1).join("snapshots"), ".snapshot")
}

fn flip(path: &Path, place: impl FnOnce(usize) -> usize) {
    let mut bytes = fs::read(path).expect("read succeeds");
    let place = place(bytes.len());
    bytes[place] ^= 1;
    fs::write(path, &bytes).expect("write succeeds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_is_quarantined_and_replaced() {
    let places: [fn(usize) -> usize; 5] =
        [|_| 0, |_| 30, |length| length / 2, |length| length - 40, |length| length - 1];
    for place in places {
        let mut cluster = fast_scrub_cluster();
        let replica = cluster.form().await.remove(0);
        let older = two_snapshots(&cluster, &replica).await.remove(0);
        flip(&older, place);
        wait_until("the snapshot is quarantined", || !older.exists()).await;
        replica.propose(create_key(3), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("another one is built");
        wait_until("two snapshots exist", || snapshots(&cluster).len() == 2).await;
        drop(replica);
        within(10, cluster.stop(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_base_snapshot_counts_as_corrupt_state() {
    let mut cluster = fast_scrub_cluster();
    let replica = cluster.form().await.remove(0);
    let newer = two_snapshots(&cluster, &replica).await.remove(1);
    flip(&newer, |length| length / 2);
    let why = within(10, replica.fatal()).await;
    assert!(why.contains("the state is damaged"), "{why}");
    drop(replica);
    within(10, cluster.stop(1)).await;

    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromSnapshot);
    wait_until("the node recovers all keys", || {
        replica.read(|view| has_key(view, 1) && has_key(view, 2))
    })
    .await;
}
