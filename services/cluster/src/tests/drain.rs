//! Tests of draining members and of losing the leader.

use super::*;

/// Returns the reason why a drain is blocked.
fn blocked_reason(result: Result<(), DrainBlockers>) -> String {
    result.unwrap_err().why.expect("a blocked drain has a reason")
}

impl TestCluster {
    fn node(&self, node: u64) -> &TestNode {
        &self.nodes[&node]
    }

    fn followers(&self) -> [u64; 2] {
        let leader = self.leader().node_id().0;
        let others: Vec<_> = self.nodes.keys().copied().filter(|node| *node != leader).collect();
        others.try_into().expect("three nodes")
    }

    /// Stops a node without draining it or transferring leadership.
    async fn stop_abruptly(&mut self, node: u64) {
        self.nodes.remove(&node).expect("the node is running").stop().await;
    }
}

/// Both surviving nodes have failed HSMs and still regard the dead node as the leader. One of them
/// must campaign anyway.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caretaker_leads_after_the_last_healthy_leader_died() {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let followers = cluster.followers();
    for node in followers {
        cluster.unplug_hsm(NodeId(node));
    }
    cluster
        .wait_until("both HSMs are unhealthy", |cluster| {
            followers.iter().all(|node| !cluster.health(*node).hsm_healthy)
        })
        .await;
    cluster.stop_abruptly(cluster.leader().node_id().0).await;
    cluster
        .wait_until("a caretaker leads", |cluster| {
            followers.iter().any(|node| cluster.health(*node).role == Role::Caretaker)
                && cluster.nodes.values().any(TestNode::is_leader)
        })
        .await;
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::DisableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Disable,
        )
        .await
        .unwrap();
    cluster.stop().await;
}

/// Followers connect to each other in advance, because a node cannot use its identity key once its
/// HSM fails.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_hold_a_connection_before_they_need_it() {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let followers = cluster.followers();
    let pairs = [(followers[0], followers[1]), (followers[1], followers[0])];
    let disconnected_at = Instant::now();
    for (one, other) in pairs {
        cluster.node(one).peers.disconnect(other);
    }
    cluster
        .wait_until("the followers have reconnected", |cluster| {
            pairs.iter().all(|(one, other)| {
                cluster.node(*one).peers.last_seen(*other).is_some_and(|at| at > disconnected_at)
            })
        })
        .await;
    for node in followers {
        cluster.unplug_hsm(NodeId(node));
    }
    cluster
        .wait_until("both HSMs are unhealthy", |cluster| {
            followers.iter().all(|node| !cluster.health(*node).hsm_healthy)
        })
        .await;
    cluster.stop_abruptly(cluster.leader().node_id().0).await;
    cluster
        .wait_until("a caretaker leads", |cluster| cluster.nodes.values().any(TestNode::is_leader))
        .await;
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::DisableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Disable,
        )
        .await
        .unwrap();
    cluster.stop().await;
}

/// Disabling a key must work when a majority takes part in Raft but does not answer clock queries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_does_not_wait_for_clocks() {
    let cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    for node in cluster.nodes.values() {
        node.is_raft_only.store(true, Ordering::Relaxed);
        // Advance the clocks as if there had been no leader for two minutes.
        node.clock.0.store(120_000, Ordering::Relaxed);
    }
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::DisableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Disable,
        )
        .await
        .unwrap();
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::EnableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Enable,
        )
        .await
        .unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_wrong_takes_changes_and_hands_over() {
    let cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let skewed = cluster.leader().node_id();
    let others = cluster.followers().map(NodeId);
    for node in others {
        cluster
            .leader()
            .members
            .cordon(&mut cluster.request_context(Action::CordonNode), node)
            .await
            .unwrap();
    }
    let are_unfit = |cluster: &TestCluster| {
        others.iter().all(|node| !cluster.node(node.0).condition.is_fit_to_lead())
    };
    cluster.wait_until("no follower is fit to lead", are_unfit).await;
    cluster.nodes[&skewed.0].clock.0.store(300_000, Ordering::Relaxed);
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::DisableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Disable,
        )
        .await
        .unwrap();
    assert_eq!(cluster.leader().node_id(), skewed);
    let warnings = cluster.leader().condition.warnings().lines().join("\n");
    assert!(warnings.contains("s ahead of the others"), "{warnings}");

    // Make only one other node eligible for leadership again. It may take over at once, so a second
    // uncordon request to the old leader could fail.
    cluster
        .leader()
        .members
        .uncordon(&mut cluster.request_context(Action::UncordonNode), others[0])
        .await
        .unwrap();
    cluster
        .wait_until("a node whose clock is right leads", |cluster| {
            cluster.nodes.values().any(|node| node.is_leader() && node.node_id() != skewed)
        })
        .await;
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::EnableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Enable,
        )
        .await
        .unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_two_concurrent_drains_is_granted() {
    let cluster = TestCluster::three_nodes().await;
    let [a, b] = cluster.followers();
    let (one, other) =
        tokio::join!(cluster.node(a).drain.request_drain(), cluster.node(b).drain.request_drain());
    assert!(one.is_ok() != other.is_ok(), "{one:?}, {other:?}");
    let granted = if one.is_ok() { a } else { b };
    let reason = blocked_reason(one.and(other));
    assert!(reason.contains(&format!("n{granted} was allowed to stop")), "{reason}");
    assert!(
        !cluster.node(granted).condition.is_ready() && cluster.node(granted).condition.can_serve()
    );
    assert_eq!(
        cluster.node(granted).drain.request_drain().await,
        Ok(()),
        "the request is idempotent"
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_grant_survives_a_leader_change() {
    let cluster = TestCluster::three_nodes().await;
    let ([granted, last], first) = (cluster.followers(), cluster.leader().node_id().0);
    assert_eq!(cluster.node(granted).drain.request_drain().await, Ok(()));
    // The leader transfers leadership before it asks for permission to stop. The new leader must
    // refuse, although it was the old leader that allowed another node to stop.
    let reason = blocked_reason(cluster.node(first).drain.request_drain().await);
    assert!(reason.contains(&format!("n{granted} was allowed to stop")), "{reason}");
    assert!(cluster.node(last).is_leader());
    let draining = cluster
        .node(last)
        .overview
        .show(&mut cluster.request_context(Action::ShowCluster))
        .await
        .unwrap()
        .value
        .leaving;
    assert_eq!(draining[&NodeId(granted)], DrainBlockers::default());
    assert_eq!(
        draining[&NodeId(first)],
        DrainBlockers { nodes: vec![NodeId(granted)], why: Some(reason) }
    );
    assert_eq!(draining.len(), 2, "{draining:?}");

    assert_eq!(
        cluster.node(last).drain.request_drain().await,
        Ok(()),
        "all nodes are now draining"
    );
    assert_eq!(cluster.node(first).drain.request_drain().await, Ok(()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn draining_leader_waits_for_a_member_that_is_down() {
    let mut cluster = TestCluster::three_nodes().await;
    let [down, other] = cluster.followers();
    let leader = cluster.leader().node_id().0;
    cluster.stop_abruptly(down).await;
    let reason = blocked_reason(cluster.node(leader).drain.request_drain().await);
    assert!(reason.contains(&format!("delete the pod of n{down}")), "{reason}");
    cluster.wait_until("the other leads", |cluster| cluster.node(other).is_leader()).await;
    cluster.create_key("k").await;
    assert!(
        cluster.node(leader).drain.request_drain().await.is_err(),
        "the new leader must block the drain too"
    );
    cluster.stop().await;
}
