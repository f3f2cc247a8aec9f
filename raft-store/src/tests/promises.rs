//! Tests a member whose disk is rolled back to before its last votes and acknowledgements.

use std::fs;
use std::path::Path;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use super::commands::{create_key, has_key};
use super::test_cluster::{
    TestCluster, commit_with_retry, copy, fenced_by, leader_of, test_deadline, wait_until,
    with_timeout,
};
use crate::{OpenError, ProposeError, Replica};

/// Creates these keys and waits until the third member has applied them.
async fn write(leader: &Replica, third: &Replica, keys: std::ops::RangeInclusive<u64>) {
    let mut index = 0;
    for number in keys {
        index = leader
            .propose(create_key(number), test_deadline())
            .await
            .expect("the proposal commits")
            .index;
    }
    wait_until("node 3 catches up", || third.status().applied_index >= index).await;
}

/// Forms a three-node cluster, copies node 3's directory, lets node 3 acknowledge more entries, and
/// stops it.
async fn cluster_with_stale_copy(cluster: &mut TestCluster) -> Vec<Replica> {
    let mut replicas = cluster.form().await;
    write(&replicas[0], &replicas[2], 1..=5).await;
    replicas.pop();
    with_timeout(10, cluster.stop(3)).await;
    let stale_copy = cluster.dir(3).with_extension("older");
    copy(&cluster.dir(3), &stale_copy);
    let (third, _) = cluster.open(3).await.expect("the node restarts");
    write(&replicas[0], &third, 6..=10).await;
    drop(third);
    with_timeout(10, cluster.stop(3)).await;
    replicas
}

fn replace(target: &Path, source: &Path) {
    fs::remove_dir_all(target).expect("removal succeeds");
    copy(source, target);
}

fn assert_rolled_back(rejected: Option<OpenError>, expected_reporter: &str) {
    let Some(OpenError::RolledBack { reporter, detail: description }) = rejected else {
        panic!("expected a rollback error, got {rejected:?}");
    };
    println!("{reporter}: {description}");
    assert!(
        expected_reporter.is_empty() || reporter == expected_reporter,
        "{reporter}: {description}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolled_back_member_recovers_lost_entries() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster_with_stale_copy(&mut cluster).await;
    let stale_copy = cluster.dir(3).with_extension("older");

    // Roll back only the log. The node detects this itself, because its state is ahead of the log.
    replace(&cluster.dir(3).join("log"), &stale_copy.join("log"));
    assert_rolled_back(cluster.open(3).await.err(), "its own state");

    // Roll back node 3's whole data directory. Its files are then consistent with each other, so
    // the loss shows only because the leader remembers which entries node 3 acknowledged.
    replace(&cluster.dir(3), &stale_copy);
    let (third, report) = cluster.open(3).await.expect("one loss report does not prevent startup");
    assert_eq!(report.compared_with, [NodeId(1), NodeId(2)]);
    assert_eq!(report.doubted_by, Some(NodeId(1)));
    wait_until("the fence is lifted", || fenced_by(&third).is_none()).await;
    assert!(
        third.read(|view| has_key(view, 10)),
        "the node was unfenced before it recovered its entries"
    );
    with_timeout(10, cluster.stop(2)).await;
    commit_with_retry(&[replicas[0].clone(), third], 11).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_fails_if_two_peers_report_a_loss() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster_with_stale_copy(&mut cluster).await;
    let (third, _) = cluster.open(3).await.expect("the node restarts");
    replicas[0]
        .transfer_leader(NodeId(2), test_deadline())
        .await
        .expect("leadership is transferred");
    write(&leader_of(&replicas).await, &third, 11..=12).await;
    drop(third);
    with_timeout(10, cluster.stop(3)).await;
    let newer = cluster.dir(3).with_extension("newer");
    copy(&cluster.dir(3), &newer);
    replace(&cluster.dir(3), &cluster.dir(3).with_extension("older"));
    assert_rolled_back(cluster.open(3).await.err(), "node 1 and node 2");
    assert_rolled_back(cluster.open(3).await.err(), "node 1 and node 2");

    // The node starts normally once its up-to-date directory is restored.
    replace(&cluster.dir(3), &newer);
    let (third, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.doubted_by, None);
    write(&leader_of(&replicas).await, &third, 13..=14).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_vote_is_reported_by_the_leader_it_elected() {
    let mut cluster = TestCluster::new(3);
    cluster.form().await;
    with_timeout(10, cluster.stop(3)).await;
    let stale_copy = cluster.dir(3).with_extension("older");
    copy(&cluster.dir(3), &stale_copy);
    cluster.open(3).await.expect("the node restarts");
    // With node 1 dead, node 2 needs node 3's vote to become leader.
    cluster.replica(3).set_may_campaign(false);
    cluster.kill(1);
    let second = [cluster.replica(2)];
    leader_of(&second).await;
    with_timeout(10, cluster.stop(3)).await;
    replace(&cluster.dir(3), &stale_copy);
    assert_eq!(cluster.open(3).await.expect("startup succeeds").1.doubted_by, Some(NodeId(2)));

    // A node that was barred from voting for having lost data stays barred after a restart, even if
    // no peer reports the loss again.
    cluster.kill(3);
    cluster.hide_members(true);
    assert_eq!(cluster.open(3).await.expect("startup succeeds").1.doubted_by, Some(NodeId(2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_fences_a_rollback_missed_at_startup() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster_with_stale_copy(&mut cluster).await;
    let leader = leader_of(&replicas).await;
    with_timeout(10, cluster.stop(2)).await;
    let stale_copy = cluster.dir(3).with_extension("older");
    replace(&cluster.dir(3), &stale_copy);
    cluster.hide_members(true);
    let (third, report) =
        cluster.open(3).await.expect("the node starts without querying its peers");
    cluster.hide_members(false);
    assert_eq!(report.compared_with, []);
    wait_until("the leader fences the node", || fenced_by(&third) == Some(1)).await;

    let short_deadline = Instant::now() + Duration::from_millis(500);
    let alone = leader.propose(create_key(21), short_deadline).await;
    assert!(!matches!(alone, Ok(_) | Err(ProposeError::Stopped)), "{alone:?}");
    assert!(leader.barrier(Instant::now() + Duration::from_millis(500)).await.is_err());
    assert_eq!(fenced_by(&third), Some(1), "the fence must stay while node 2 is down");

    assert_eq!(third.lift_fence().await.expect("the node is running"), Some(NodeId(1)));
    commit_with_retry(&[leader, third.clone()], 22).await;
    wait_until("the node recovers all keys", || {
        third.read(|view| has_key(view, 10) && has_key(view, 22))
    })
    .await;
}
