//! Tests a member whose disk is rolled back to before its last votes and acknowledgements.

use std::fs;
use std::path::Path;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, commits, copy, doubted_by, leader_of, soon, until, within};
use crate::{OpenError, ProposeError, Replica};

/// Creates these keys and waits until the third member has applied them.
async fn write(leader: &Replica, third: &Replica, keys: std::ops::RangeInclusive<u64>) {
    let mut index = 0;
    for number in keys {
        index =
            leader.propose(create_key(number), soon()).await.expect("the proposal commits").index;
    }
    until("the third has applied it", || third.status().applied_index >= index).await;
}

/// Forms a three-node cluster, copies node 3's directory, lets node 3 acknowledge more entries, and
/// stops it.
async fn put_back(cluster: &mut TestCluster) -> Vec<Replica> {
    let mut replicas = cluster.form().await;
    write(&replicas[0], &replicas[2], 1..=5).await;
    replicas.pop();
    within(10, cluster.stop(3)).await;
    let older = cluster.dir(3).with_extension("older");
    copy(&cluster.dir(3), &older);
    let (third, _) = cluster.open(3).await.expect("the node restarts");
    write(&replicas[0], &third, 6..=10).await;
    drop(third);
    within(10, cluster.stop(3)).await;
    replicas
}

fn replace(there: &Path, by: &Path) {
    fs::remove_dir_all(there).expect("removal succeeds");
    copy(by, there);
}

fn went_back(refused: Option<OpenError>, who: &str) {
    let Some(OpenError::WentBack { knows, what }) = refused else {
        panic!("it was to be refused, not: {refused:?}");
    };
    println!("{knows}: {what}");
    assert!(who.is_empty() || knows == who, "{knows}: {what}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_put_back_to_an_older_copy_gets_back_what_it_lost() {
    let mut cluster = TestCluster::new(3);
    let replicas = put_back(&mut cluster).await;
    let older = cluster.dir(3).with_extension("older");

    // Roll back only the log. The node detects this itself, because its state is ahead of the log.
    replace(&cluster.dir(3).join("log"), &older.join("log"));
    went_back(cluster.open(3).await.err(), "its own state");

    // Roll back the whole directory. Only the leader's record of acknowledgements reveals this.
    replace(&cluster.dir(3), &older);
    let (third, report) = cluster.open(3).await.expect("one word does not end it");
    assert_eq!(report.compared_with, [NodeId(1), NodeId(2)]);
    assert_eq!(report.doubted_by, Some(NodeId(1)));
    until("the fence is lifted", || doubted_by(&third).is_none()).await;
    assert!(third.read(|view| has_key(view, 10)), "it takes part with less than it promised");
    within(10, cluster.stop(2)).await;
    commits(&[replicas[0].clone(), third], 11).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_the_word_of_two_members_it_does_not_start() {
    let mut cluster = TestCluster::new(3);
    let replicas = put_back(&mut cluster).await;
    let (third, _) = cluster.open(3).await.expect("the node restarts");
    replicas[0].transfer_leader(NodeId(2), soon()).await.expect("leadership is transferred");
    write(&leader_of(&replicas).await, &third, 11..=12).await;
    drop(third);
    within(10, cluster.stop(3)).await;
    let newer = cluster.dir(3).with_extension("newer");
    copy(&cluster.dir(3), &newer);
    replace(&cluster.dir(3), &cluster.dir(3).with_extension("older"));
    went_back(cluster.open(3).await.err(), "Node 1 says so, and node 2");
    went_back(cluster.open(3).await.err(), "Node 1 says so, and node 2");

    // The node starts normally once its up-to-date directory is restored.
    replace(&cluster.dir(3), &newer);
    let (third, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.doubted_by, None);
    write(&leader_of(&replicas).await, &third, 13..=14).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_vote_is_remembered_by_whom_it_elected() {
    let mut cluster = TestCluster::new(3);
    cluster.form().await;
    within(10, cluster.stop(3)).await;
    let older = cluster.dir(3).with_extension("older");
    copy(&cluster.dir(3), &older);
    cluster.open(3).await.expect("the node restarts");
    // With node 1 dead, node 2 needs node 3's vote to become leader.
    cluster.replica(3).may_campaign(false);
    cluster.kill(1);
    let second = [cluster.replica(2)];
    leader_of(&second).await;
    within(10, cluster.stop(3)).await;
    replace(&cluster.dir(3), &older);
    assert_eq!(cluster.open(3).await.expect("it starts").1.doubted_by, Some(NodeId(2)));

    // The node stays fenced after a restart, even if no peer repeats the data-loss report.
    cluster.kill(3);
    cluster.hide(true);
    assert_eq!(cluster.open(3).await.expect("it starts").1.doubted_by, Some(NodeId(2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_nobody_warned_is_fenced_by_the_leader_and_told() {
    let mut cluster = TestCluster::new(3);
    let replicas = put_back(&mut cluster).await;
    let leader = leader_of(&replicas).await;
    within(10, cluster.stop(2)).await;
    let older = cluster.dir(3).with_extension("older");
    replace(&cluster.dir(3), &older);
    cluster.hide(true);
    let (third, report) = cluster.open(3).await.expect("nobody tells it");
    cluster.hide(false);
    assert_eq!(report.compared_with, []);
    until("it is told", || doubted_by(&third) == Some(1)).await;

    let moment = Instant::now() + Duration::from_millis(500);
    let alone = leader.propose(create_key(21), moment).await;
    assert!(!matches!(alone, Ok(_) | Err(ProposeError::Stopped)), "{alone:?}");
    assert!(leader.barrier(Instant::now() + Duration::from_millis(500)).await.is_err());
    assert_eq!(doubted_by(&third), Some(1), "the second member was not asked");

    assert_eq!(third.end_doubt().await.expect("it runs"), Some(NodeId(1)));
    commits(&[leader, third.clone()], 22).await;
    until("it has all again", || third.read(|view| has_key(view, 10) && has_key(view, 22))).await;
}
