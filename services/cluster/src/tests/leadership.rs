//! Tests leadership transfer when the leader's HSM fails.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_failed_hsm_hands_over_or_becomes_caretaker() {
    let cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    let first = cluster.leader().node_id();
    cluster.unplug_hsm(first);
    cluster
        .wait_until("a healthy node leads", |cluster| {
            let leader = cluster.try_leader();
            leader.is_some_and(|leader| leader.node_id() != first && leader.unwrapper.can_unwrap())
        })
        .await;
    cluster.decrypts("k", &ciphertext).await.unwrap();

    // A cordoned leader hands over even though its HSM is healthy.
    let second = cluster.leader().node_id();
    cluster
        .leader()
        .members
        .cordon(&mut cluster.request_context(Action::CordonNode), second)
        .await
        .unwrap();
    cluster
        .wait_until("the third leads", |cluster| {
            let leader = cluster.try_leader();
            leader.is_some_and(|leader| ![first, second].contains(&leader.node_id()))
        })
        .await;
    cluster.decrypts("k", &ciphertext).await.unwrap();

    // With all HSMs unplugged, the cluster still has a leader and can disable keys, which needs no
    // HSM.
    let third = cluster.leader().node_id();
    cluster.unplug_hsm(second);
    cluster.unplug_hsm(third);
    cluster
        .wait_until("a caretaker leads", |cluster| {
            cluster.nodes.keys().any(|node| cluster.health(*node).role == Role::Caretaker)
                && cluster.nodes.values().all(|node| !node.condition.health().hsm_healthy)
        })
        .await;
    let used = cluster.decrypts("k", &ciphertext).await;
    assert!(used.is_err());
    cluster
        .keys()
        .transition_key(
            &mut cluster.key_context(Action::DisableKey, "k"),
            &key_name("k"),
            model::LifecycleStep::Disable,
        )
        .await
        .unwrap();

    // Normal service resumes automatically once the HSMs are back.
    cluster.replug_hsm(second);
    cluster.replug_hsm(third);
    cluster
        .wait_until("a healthy node leads again", |cluster| {
            let leader = cluster.try_leader();
            leader.is_some_and(|leader| leader.unwrapper.can_unwrap())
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
    cluster.decrypts("k", &ciphertext).await.unwrap();
    cluster.stop().await;
}

/// Worst case: both followers have lost their HSMs and their connections when the leader dies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_without_hsms_connect_and_elect_a_caretaker() {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let leader = cluster.leader().node_id();
    let others: Vec<NodeId> =
        cluster.nodes.values().map(TestNode::node_id).filter(|node| *node != leader).collect();
    for node in &others {
        cluster.unplug_hsm(*node);
    }
    cluster
        .wait_until("both HSMs are unhealthy", |cluster| {
            others.iter().all(|node| !cluster.health(node.0).hsm_healthy)
        })
        .await;
    cluster.nodes.remove(&leader.0).unwrap().stop().await;
    for node in &others {
        for other in &others {
            cluster.nodes[&node.0].peers.disconnect(other.0);
        }
    }
    cluster
        .wait_until("a caretaker leads", |cluster| {
            others.iter().any(|node| cluster.health(node.0).role == Role::Caretaker)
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
