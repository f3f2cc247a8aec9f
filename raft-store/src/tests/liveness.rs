//! Tests that a connected majority always elects a leader and serves requests.

use std::collections::BTreeSet;
use std::time::Duration;

use model_types::NodeId;
use openraft::{EntryPayload, Membership};
use tokio::time::sleep;

use super::commands::create_key;
use super::test_cluster::{
    TestCluster, leader_of, test_deadline, wait_until, with_timeout, write_until_purged_past,
};

/// One of five nodes is dead, and the leader reaches only one follower. The three connected
/// followers must elect a new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_quorum_does_not_block_elections() {
    let mut cluster = TestCluster::new(5);
    let replicas = cluster.form().await;
    cluster.kill(5);
    cluster.cut(1, 3);
    cluster.cut(1, 4);
    let leader = leader_of(&replicas[1..4]).await;
    leader.propose(create_key(1), test_deadline()).await.expect("the proposal commits");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_membership_change_is_completed() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let joint = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2])];
    let joint = Membership::new(joint, BTreeSet::from([1, 2, 3])).expect("the membership is valid");
    let appended = replicas[0].0.raft.append_membership(joint, EntryPayload::Blank, []).await;
    appended.expect("the leader appends the membership entry");
    wait_until("the joint configuration ends", || {
        let voters = replicas[0].status().voters;
        voters == [BTreeSet::from([NodeId(1), NodeId(2)])]
    })
    .await;
    // Now that the cluster has left the joint configuration, it accepts another membership change.
    let all = [1, 2, 3].map(NodeId).into();
    replicas[0].set_voters(all, test_deadline()).await.expect("the voters are set");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_panic_is_fatal() {
    let mut cluster = TestCluster::new(1);
    let replicas = cluster.form().await;
    let panics = replicas[0].0.raft.with_raft_state(|_| -> () { panic!("injected panic") });
    assert!(panics.await.is_err());
    let reason = with_timeout(10, replicas[0].fatal()).await;
    assert!(reason.contains("panicked"), "{reason}");
}

/// With intercontinental latency, reads must succeed after an idle period, when only heartbeats
/// renew the leader's lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn high_latency_cluster_serves_reads_after_idling() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    for (round, round_trip) in (1..).zip([80, 150]) {
        cluster.delay(Duration::from_millis(round_trip));
        // The added latency may have caused an election, so look up the leader again.
        let leader = leader_of(&replicas).await;
        leader.propose(create_key(2 * round), test_deadline()).await.expect("the proposal commits");
        for _ in 0..3 {
            sleep(Duration::from_secs(1)).await;
            let at = || test_deadline() - Duration::from_secs(18);
            let leader = leader_of(&replicas).await;
            leader.barrier(at()).await.unwrap_or_else(|error| panic!("{round_trip} ms: {error}"));
        }
        let leader = leader_of(&replicas).await;
        leader
            .propose(create_key(2 * round + 1), test_deadline())
            .await
            .expect("the proposal commits");
    }
}

/// A slow but responsive follower must not keep the leader from purging its log. Unlike a dead one,
/// it is not switched to a snapshot by openraft.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_follower_does_not_block_log_purge() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.snapshot_log_bytes = 16 << 10;
    let replicas = cluster.form().await;
    cluster.delay_to(3, Duration::from_millis(800));
    let leader = leader_of(&replicas[..2]).await;
    let far = leader.status().last_log_index + 500;
    write_until_purged_past(&leader, &leader, far).await;
}
