//! Tests leadership transfer when the leader's HSM fails.

use futures_util::FutureExt;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_slot_dies_hands_over_and_the_last_one_takes_care() {
    let cluster = Cluster::of_three().await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    let first = cluster.leader().node_id();
    cluster.pull(first);
    cluster
        .until("an able node leads", |cluster| {
            let leader = cluster.nodes.values().find(|node| node.is_leader());
            leader.is_some_and(|leader| leader.node_id() != first && leader.unwrapper.can_unwrap())
        })
        .await;
    cluster.decrypts("k", &ciphertext).await.unwrap();

    // A cordoned leader hands over even though its HSM is healthy.
    let second = cluster.leader().node_id();
    cluster
        .leader()
        .members
        .cordon(&mut cluster.invocation(Action::CordonNode), second)
        .await
        .unwrap();
    cluster
        .until("the third leads", |cluster| {
            let leader = cluster.nodes.values().find(|node| node.is_leader());
            leader.is_some_and(|leader| ![first, second].contains(&leader.node_id()))
        })
        .await;
    cluster.decrypts("k", &ciphertext).await.unwrap();

    // With all HSMs unplugged, the cluster still has a leader and can disable keys, which needs no
    // HSM.
    let third = cluster.leader().node_id();
    cluster.pull(second);
    cluster.pull(third);
    cluster
        .until("a caretaker leads", |cluster| {
            cluster.nodes.keys().any(|node| cluster.health(*node).role == Role::Caretaker)
                && cluster.nodes.values().all(|node| !node.condition.health().hsm_healthy)
        })
        .await;
    let used = cluster.decrypts("k", &ciphertext).await;
    assert!(used.is_err());
    cluster
        .keys()
        .step_key(&mut cluster.on_key(Action::DisableKey, "k"), &named("k"), model::Step::Disable)
        .await
        .unwrap();

    // Normal service resumes automatically once the HSMs are back.
    cluster.put_back(second);
    cluster.put_back(third);
    cluster
        .until("an able node leads again", |cluster| {
            let leader = cluster.nodes.values().find(|node| node.is_leader());
            leader.is_some_and(|leader| leader.unwrapper.can_unwrap())
        })
        .await;
    cluster
        .keys()
        .step_key(&mut cluster.on_key(Action::EnableKey, "k"), &named("k"), model::Step::Enable)
        .await
        .unwrap();
    cluster.decrypts("k", &ciphertext).await.unwrap();
    cluster.stop().await;
}

/// Worst case: both followers have lost their HSMs and their connections when the leader dies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_without_slots_reach_each_other_and_one_takes_care() {
    let mut cluster = Cluster::of_three().await;
    cluster.create_key("k").await;
    let leader = cluster.leader().node_id();
    let others: Vec<NodeId> =
        cluster.nodes.values().map(Node::node_id).filter(|node| *node != leader).collect();
    for node in &others {
        cluster.pull(*node);
    }
    cluster
        .until("it is noticed", |cluster| {
            others.iter().all(|node| !cluster.health(node.0).hsm_healthy)
        })
        .await;
    cluster.nodes.remove(&leader.0).unwrap().stop().await;
    for node in &others {
        for other in &others {
            cluster.nodes[&node.0].peers.forget(other.0);
        }
    }
    cluster
        .until("a caretaker leads", |cluster| {
            others.iter().any(|node| cluster.health(node.0).role == Role::Caretaker)
        })
        .await;
    cluster
        .keys()
        .step_key(&mut cluster.on_key(Action::DisableKey, "k"), &named("k"), model::Step::Disable)
        .await
        .unwrap();
    cluster.stop().await;
}

/// A cancelled operation must release its place in the backlog, or it would delay later commit
/// batches.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_costly_use_that_is_cancelled_holds_up_no_batch() {
    let cluster = Cluster::of_three().await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    assert_eq!(cluster.leader().operations.yield_before_slow_work().now_or_never(), None);
    for _ in 0..20 {
        cluster.decrypts("k", &ciphertext).await.unwrap();
    }
}
