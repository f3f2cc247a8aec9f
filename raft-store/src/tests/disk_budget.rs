//! Tests which requests are rejected as disks fill up, and that the cluster recovers by itself once
//! space is freed.

use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use super::commands::{create_key, disable_key, has_key};
use super::test_cluster::{
    RESERVE, TestCluster, test_deadline, wait_until, with_timeout, write_until_purged_past,
};
use crate::{MembershipError, OpenError, ProposeError, Replica, SnapshotError, StorageState};

const LOW: Option<u64> = Some(RESERVE - 1);
const FULL: Option<u64> = Some(RESERVE / 2 - 1);

async fn wait_for_disk_state(replica: &Replica, state: StorageState) {
    wait_until("the disk state changes", || replica.status().storage.state == state).await;
}

async fn wait_for_reported_state(leader: &Replica, node: u64, state: StorageState) {
    wait_until("the leader learns the disk state", || {
        leader.status().storage_of.get(&NodeId(node)).is_some_and(|disk| disk.state == state)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_full_disk_rejects_changes_and_recovers() {
    let mut cluster = TestCluster::new(1);
    let leader = cluster.form().await.swap_remove(0);
    leader.propose(create_key(1), test_deadline()).await.expect("the disk has space");

    cluster.set_free_space(1, LOW);
    wait_for_disk_state(&leader, StorageState::Low).await;
    let rejected = leader.propose(create_key(2), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::StorageFull));
    let revoked =
        leader.propose(disable_key(1), test_deadline()).await.expect("a revocation passes");
    assert!(revoked.outcome.is_ok(), "{:?}", revoked.outcome);

    cluster.set_free_space(1, FULL);
    wait_for_disk_state(&leader, StorageState::Full).await;
    let rejected = leader.propose(disable_key(1), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::StorageFull));
    let rejected = leader.remove(NodeId(9), test_deadline()).await;
    assert!(matches!(rejected, Err(MembershipError::Rejected(_))), "{rejected:?}");
    leader.barrier(test_deadline()).await.expect("reads still succeed");
    assert!(leader.read(|view| has_key(view, 1) && !has_key(view, 2)));

    cluster.set_free_space(1, None);
    wait_for_disk_state(&leader, StorageState::Ok).await;
    leader.propose(create_key(2), test_deadline()).await.expect("the disk has space again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_are_rejected_only_if_a_quorum_lacks_space() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let leader = &replicas[0];
    leader.propose(create_key(1), test_deadline()).await.expect("the disk has space");

    cluster.set_free_space(3, FULL);
    wait_for_disk_state(&replicas[2], StorageState::Full).await;
    let before = replicas[2].status().last_log_index;
    let term = leader.status().term;
    for number in 2..20 {
        leader.propose(create_key(number), test_deadline()).await.expect("a quorum has disk space");
    }
    assert_eq!(replicas[2].status().last_log_index, before, "a full disk must accept no entries");

    // Make node 2's disk low but not full. A quorum then has space for revocations, which may use
    // the emergency disk reserve, but not for new keys, which may not.
    cluster.set_free_space(2, LOW);
    wait_for_reported_state(leader, 2, StorageState::Low).await;
    let rejected = leader.propose(create_key(20), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::StorageFull));
    leader.propose(disable_key(1), test_deadline()).await.expect("a revocation passes");

    cluster.set_free_space(2, FULL);
    wait_for_reported_state(leader, 2, StorageState::Full).await;
    let started_at = Instant::now();
    let rejected = leader.propose(disable_key(2), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::StorageFull));
    assert!(started_at.elapsed() < Duration::from_secs(1), "the rejection must be immediate");
    leader.barrier(test_deadline()).await.expect("reads need only heartbeats");

    cluster.set_free_space(2, None);
    cluster.set_free_space(3, None);
    wait_for_reported_state(leader, 2, StorageState::Ok).await;
    wait_for_reported_state(leader, 3, StorageState::Ok).await;
    let last =
        leader.propose(create_key(20), test_deadline()).await.expect("the disk has space again");
    assert!(last.outcome.is_ok());
    wait_until("node 3 catches up", || replicas[2].status().applied_index >= last.index).await;
    assert_eq!(replicas[2].status().term, term, "there must be no election");
    assert!(replicas[2].read(|view| has_key(view, 19)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_learns_of_full_disks_from_rejected_entries() {
    let mut cluster = TestCluster::new(3);
    // Slow down the leader's disk polling, so that it learns of full disks only from rejected
    // entries.
    cluster.adjust = |config| {
        if config.node == NodeId(1) {
            config.housekeeping = Duration::from_mins(1);
        }
    };
    let replicas = cluster.form().await;
    let leader = &replicas[0];
    cluster.set_free_space(2, FULL);
    cluster.set_free_space(3, FULL);
    wait_for_disk_state(&replicas[1], StorageState::Full).await;
    wait_for_disk_state(&replicas[2], StorageState::Full).await;
    let short_deadline = Instant::now() + Duration::from_millis(300);
    let lost = leader.propose(create_key(1), short_deadline).await;
    assert!(
        matches!(lost, Err(ProposeError::Unknown(_))),
        "only the leader has the entry: {lost:?}"
    );
    let rejected = leader.propose(create_key(2), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::StorageFull));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_skipped_without_disk_space() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.snapshot_log_bytes = 4 << 10;
    cluster.set_free_space(1, Some(RESERVE / 2 + (1 << 10)));
    let leader = cluster.create(1).await;
    leader.initialise().await.expect("the cluster bootstraps");
    leader
        .propose(super::commands::initialise(), test_deadline())
        .await
        .expect("bootstrap may use the reserve");
    assert_eq!(leader.snapshot(test_deadline()).await, Err(SnapshotError::StorageFull));
    assert_eq!(leader.status().snapshot_index, 0);
    cluster.set_free_space(1, None);
    wait_for_disk_state(&leader, StorageState::Ok).await;
    assert!(leader.snapshot(test_deadline()).await.expect("the snapshot fits") > 0);
    for number in 1..40 {
        leader.propose(create_key(number), test_deadline()).await.expect("the disk has space");
    }
    wait_until("the log is purged", || leader.status().purged_index > 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_install_waits_for_disk_space() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.snapshot_log_bytes = 8 << 10;
    let replicas = cluster.form().await;
    let leader = &replicas[0];
    with_timeout(10, cluster.stop(3)).await;
    let before = leader.status().applied_index;
    write_until_purged_past(leader, leader, before).await;
    cluster.set_free_space(3, FULL);
    let (restarted, _) = cluster.open(3).await.expect("the node starts on a full disk");
    wait_for_reported_state(leader, 3, StorageState::Full).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(restarted.status().snapshot_index, 0, "the snapshot does not fit");
    cluster.set_free_space(3, None);
    wait_until("the snapshot is installed", || restarted.status().applied_index > before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_on_a_full_disk_fails_without_changes() {
    let mut cluster = TestCluster::new(1);
    let leader = cluster.form().await.swap_remove(0);
    leader.propose(create_key(1), test_deadline()).await.expect("the disk has space");
    drop(leader);
    with_timeout(10, cluster.stop(1)).await;
    cluster.set_free_space(1, Some(4 << 10));
    let rejected = cluster.open(1).await.map(drop);
    assert!(matches!(rejected, Err(OpenError::StorageFull { free: 4096, .. })), "{rejected:?}");
    assert!(!cluster.dir(1).join("quarantine").exists());
    cluster.set_free_space(1, FULL);
    let (restarted, report) = cluster.open(1).await.expect("nearly full is enough to start");
    assert_eq!(report.path, crate::RecoveryPath::Whole);
    wait_until("the node is leader", || restarted.status().role == crate::Role::Leader).await;
    assert!(restarted.read(|view| has_key(view, 1)));
}
