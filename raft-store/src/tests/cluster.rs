//! Tests replication, elections and leadership transfer in a three-node cluster, with and without a
//! failed node.

use std::collections::BTreeSet;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use super::commands::{create_key, has_key};
use super::test_cluster::{
    TestCluster, leader_of, test_deadline, wait_until, with_timeout, write_until_purged_past,
};
use crate::{BarrierError, ProposeError, Replica, Role, TransferError};

/// Waits until all replicas have applied `index`, and compares their digests.
async fn assert_converged(replicas: &[Replica], index: u64) {
    wait_until("all replicas apply the entry", || {
        replicas.iter().all(|replica| replica.status().applied_index >= index)
    })
    .await;
    let digests: BTreeSet<_> = replicas
        .iter()
        .map(|replica| replica.status().state_digest)
        .map(|digest| (digest.index, digest.value))
        .collect();
    assert_eq!(digests.len(), 1, "{digests:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_entries_reach_all_replicas() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let leader = &replicas[0];
    let mut last = 0;
    for number in 1..=20 {
        let committed = leader
            .propose(create_key(number), test_deadline())
            .await
            .expect("the proposal commits");
        assert!(committed.outcome.is_ok(), "{:?}", committed.outcome);
        assert!(committed.index > last);
        last = committed.index;
        assert!(leader.read(|view| has_key(view, number)), "an acknowledged write must be visible");
    }
    assert!(leader.barrier(test_deadline()).await.expect("the node is leader") >= last);
    assert_converged(&replicas, last).await;
    assert!(replicas[2].read(|view| has_key(view, 20)));

    let follower = &replicas[1];
    let rejected = follower.propose(create_key(99), test_deadline()).await;
    assert_eq!(rejected, Err(ProposeError::NotLeader { leader: Some(NodeId(1)) }));
    let rejected = follower.barrier(test_deadline()).await;
    assert_eq!(rejected, Err(BarrierError::NotLeader { leader: Some(NodeId(1)) }));
    assert!(!follower.read(|view| has_key(view, 99)));

    let status = leader.status();
    assert_eq!(status.role, Role::Leader);
    assert_eq!(status.voters, [BTreeSet::from([NodeId(1), NodeId(2), NodeId(3)])]);
    assert!(status.millis_since_quorum_ack.is_some_and(|millis| millis < 5000));
    for node in 1..=3 {
        with_timeout(10, cluster.stop(node)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_survives_leader_crash_and_rejoin() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    assert_converged(&replicas, replicas[0].status().applied_index).await;
    drop(replicas);

    let killed = Instant::now();
    cluster.kill(1);
    let rest = [cluster.replica(2), cluster.replica(3)];
    let leader = leader_of(&rest).await;
    let election = killed.elapsed();
    let committed =
        leader.propose(create_key(2), test_deadline()).await.expect("the proposal commits");
    println!("a new leader after {election:?}, a commit after {:?}", killed.elapsed());
    assert!(leader.read(|view| has_key(view, 1) && has_key(view, 2)));

    let (restarted, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, crate::RecoveryPath::Whole);
    let all = [restarted, rest[0].clone(), rest[1].clone()];
    assert_converged(&all, committed.index).await;

    // Restart all three nodes from their disks.
    drop((all, rest, leader));
    for node in 1..=3 {
        with_timeout(10, cluster.stop(node)).await;
    }
    let mut replicas = Vec::new();
    for node in 1..=3 {
        replicas.push(cluster.open(node).await.expect("the node restarts").0);
    }
    let leader = leader_of(&replicas).await;
    assert!(leader.barrier(test_deadline()).await.expect("the node is leader") >= committed.index);
    assert!(leader.read(|view| has_key(view, 1) && has_key(view, 2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_on_request() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let committed =
        replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    assert_converged(&replicas, committed.index).await;
    let term = replicas[0].status().term;
    replicas[0]
        .transfer_leader(NodeId(3), test_deadline())
        .await
        .expect("leadership is transferred");
    let stale = replicas[0].propose_in_term(term, create_key(2), test_deadline()).await;
    assert!(matches!(stale, Err(ProposeError::NotLeader { .. })), "{stale:?}");
    let leader = leader_of(&replicas).await;
    assert_eq!(leader.status().id, NodeId(3));
    let stale = leader.propose_in_term(term, create_key(2), test_deadline()).await;
    assert!(matches!(stale, Err(ProposeError::NotLeader { .. })), "the term is stale");
    leader.propose(create_key(2), test_deadline()).await.expect("the proposal commits");
    assert_eq!(*leader.watch_leader().borrow(), Some((leader.status().term, NodeId(3))),);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_leader_reports_unknown_outcome_and_fails_barriers() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    cluster.isolate(1);
    let short_deadline = Instant::now() + Duration::from_millis(300);
    let response = replicas[0].propose(create_key(1), short_deadline).await;
    assert!(matches!(response, Err(ProposeError::Unknown(_))), "{response:?}");
    let short_deadline = Instant::now() + Duration::from_millis(300);
    assert!(replicas[0].barrier(short_deadline).await.is_err());
    let leader = leader_of(&replicas[1..]).await;
    leader.propose(create_key(2), test_deadline()).await.expect("the remaining majority commits");
    // The isolated leader's lease has expired, so it now rejects proposals without appending them.
    let response = replicas[0].propose(create_key(3), test_deadline()).await;
    assert_eq!(response, Err(ProposeError::NotLeader { leader: None }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_of_a_running_cluster_commits_nothing() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    // The injected bug `commit-without-quorum` spares the first 200 entries.
    for number in 1..=200 {
        replicas[0]
            .propose(create_key(number), test_deadline())
            .await
            .expect("the proposal commits");
    }
    cluster.isolate(1);
    let deadline = Instant::now() + Duration::from_secs(2);
    let response = replicas[0].propose(create_key(201), deadline).await;
    assert!(response.is_err(), "{response:?}");
    assert!(!replicas[0].read(|view| has_key(view, 201)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_far_behind_is_sent_a_snapshot() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.snapshot_log_bytes = 8 << 10;
    let replicas = cluster.form().await;
    let leader = &replicas[0];
    with_timeout(10, cluster.stop(3)).await;
    let before = leader.status().applied_index;
    let number = write_until_purged_past(leader, leader, before).await;
    assert!(leader.status().purged_index <= leader.status().durable_index);

    let (restarted, _) = cluster.open(3).await.expect("the node restarts");
    let last = leader
        .propose(create_key(number + 1), test_deadline())
        .await
        .expect("the proposal commits");
    assert_converged(&[leader.clone(), replicas[1].clone(), restarted.clone()], last.index).await;
    assert!(restarted.status().snapshot_index > before, "{:?}", restarted.status());
    assert!(restarted.read(|view| has_key(view, 1) && has_key(view, number + 1)));

    // The installed snapshot survives a restart of the follower.
    drop(restarted);
    with_timeout(10, cluster.stop(3)).await;
    let (restarted, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.path, crate::RecoveryPath::Whole);
    assert_converged(&[leader.clone(), restarted], last.index).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disputed_state_is_not_sent_as_a_snapshot() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.snapshot_log_bytes = 8 << 10;
    let replicas = cluster.form().await;
    let disputed = &replicas[..2];
    with_timeout(10, cluster.stop(3)).await;
    let before = replicas[0].status().applied_index;
    for replica in disputed {
        write_until_purged_past(&replicas[0], replica, before).await;
        replica.set_disputed(true);
    }
    let (restarted, _) = cluster.open(3).await.expect("the node restarts");
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(restarted.status().applied_index <= before, "{:?}", restarted.status());

    for replica in disputed {
        replica.set_disputed(false);
    }
    wait_until("the snapshot arrives", || restarted.status().snapshot_index > before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_member_is_neither_voter_nor_learner() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    replicas[0].remove(NodeId(3), test_deadline()).await.expect("the member is removed");
    let status = replicas[0].status();
    assert_eq!(status.voters, [BTreeSet::from([NodeId(1), NodeId(2)])]);
    assert!(status.learners.is_empty());
    replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
}

/// A restarted leader must not lead in the same term again. It may have lost entries that followers
/// hold, and would write different ones with the same term and index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_leader_needs_a_new_term() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    for number in 1..=3 {
        let term = leader_of(&[cluster.replica(1)]).await.status().term;
        cluster
            .replica(1)
            .propose(create_key(number), test_deadline())
            .await
            .expect("the proposal commits");
        cluster.kill(1);
        let (second_attempt, _) = cluster.open(1).await.expect("the node restarts");
        let leader = leader_of(&[second_attempt]).await;
        assert!(leader.status().term > term, "{:?}", leader.status());
    }
    drop(replica);
}

/// A silent leader must be reported as unknown, although openraft keeps reporting it until a new
/// one is elected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_leader_is_reported_as_unknown() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let known_leader =
        |replica: &Replica| replica.watch_leader().borrow().map(|(_, leader)| leader);
    wait_until("all know the leader", || {
        replicas.iter().all(|it| known_leader(it) == Some(NodeId(1)))
    })
    .await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(
        replicas.iter().all(|it| known_leader(it) == Some(NodeId(1))),
        "a live leader must stay known"
    );

    // Disable elections on both followers, so that openraft keeps reporting the dead leader.
    replicas[1].set_may_campaign(false);
    replicas[2].set_may_campaign(false);
    cluster.kill(1);
    wait_until("the followers report no leader", || {
        replicas[1..].iter().all(|it| known_leader(it).is_none())
    })
    .await;
    assert!(replicas[1].had_leader_within(Duration::from_mins(1)));
    wait_until("the last leader contact is a second old", || {
        !replicas[1].had_leader_within(Duration::from_secs(1))
    })
    .await;

    replicas[1].set_may_campaign(true);
    wait_until("node 2 is leader", || {
        replicas[1..].iter().all(|it| known_leader(it) == Some(NodeId(2)))
    })
    .await;
    assert!(replicas[2].had_leader_within(Duration::from_secs(1)));
    cluster.kill(3);
    wait_until("the leader loses its quorum", || known_leader(&replicas[1]).is_none()).await;
}

/// The old leader must reclaim leadership by itself: the transfer target is dead, and elections are
/// disabled on the third node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_that_fails_leaves_a_leader() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let committed =
        replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    assert_converged(&replicas, committed.index).await;
    replicas[2].set_may_campaign(false);
    cluster.kill(2);
    let started_at = Instant::now();
    let transfer = replicas[0].transfer_leader(NodeId(2), test_deadline()).await;
    assert_eq!(transfer, Err(TransferError::Timeout));
    let remaining = [replicas[0].clone(), replicas[2].clone()];
    let leader = leader_of(&remaining).await;
    leader.propose(create_key(2), test_deadline()).await.expect("the proposal commits");
    println!("a commit {:?} after the transfer began", started_at.elapsed());
    // The target is now known to be unreachable, so a second transfer fails without changing the
    // term.
    let term = leader.status().term;
    let transfer = leader.transfer_leader(NodeId(2), test_deadline()).await;
    assert_eq!(transfer, Err(TransferError::Timeout));
    assert_eq!(leader.status().term, term);
    leader.propose(create_key(3), test_deadline()).await.expect("the leader still commits");
}
