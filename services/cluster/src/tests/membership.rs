//! Tests of nodes joining, leaving and returning.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_join_and_each_can_open_what_another_wrapped() {
    let mut cluster = Cluster::of_one().await;
    cluster.until("the first can serve", |cluster| cluster.at_rest(1)).await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    cluster.admit("n2").await;
    cluster.admit("n3").await;
    cluster.until("three vote and hold one epoch", |cluster| cluster.at_rest(3)).await;

    let status = cluster
        .leader()
        .overview
        .show(&mut cluster.invocation(Action::ShowCluster))
        .await
        .unwrap()
        .value;
    assert_eq!((status.survives.nodes, status.survives.zones), (1, 1));
    assert_eq!((status.kek.copies, status.kek.sites), (3, 3));
    assert_eq!(status.kek.rewrapped, status.kek.total, "of the CA, the lineage and the caller");
    assert_eq!(status.kek.total, 3);

    for to in [NodeId(2), NodeId(3), NodeId(1)] {
        cluster
            .leader()
            .leadership
            .transfer(&mut cluster.invocation(Action::TransferLeader), Some(to))
            .await
            .unwrap();
        cluster
            .until("it leads", |cluster| {
                cluster.nodes.values().any(Node::is_leader) && cluster.leader().node_id() == to
            })
            .await;
        cluster.decrypts("k", &ciphertext).await.unwrap();
    }
    for node in cluster.nodes.values() {
        let mut issued = node.certificates.issued();
        let wait = tokio::time::timeout(PATIENCE, issued.wait_for(Option::is_some)).await;
        assert!(wait.unwrap().is_ok());
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_and_a_removal_leave_no_blob_and_no_share_behind() {
    let cluster = Cluster::of_three().await;
    for number in 0..70 {
        cluster.create_key(&format!("k{number}")).await;
    }
    let ciphertext = cluster.encrypt("k69").await;
    let before = cluster
        .leader()
        .overview
        .show(&mut cluster.invocation(Action::ShowCluster))
        .await
        .unwrap()
        .value
        .kek
        .epoch;
    let epoch = cluster
        .leader()
        .kek
        .rotate(&mut cluster.invocation(Action::RotateKek))
        .await
        .unwrap()
        .value;
    assert_eq!(epoch.epoch.0, before.0 + 1);
    cluster
        .until("the rotation is over", |cluster| {
            cluster.at_rest(3)
                && cluster
                    .leader()
                    .replica()
                    .read(|view| view::cluster(view).unwrap().unwrap().active_epoch == epoch.epoch)
        })
        .await;
    cluster.decrypts("k69", &ciphertext).await.unwrap();

    let gone = NodeId(if cluster.leader().node_id() == NodeId(3) { 2 } else { 3 });
    let mut invocation = cluster.invocation(Action::RemoveNode);
    let refused = cluster.leader().members.remove(&mut invocation, gone, false).await.unwrap_err();
    assert!(matches!(refused, Error::WrongState(_)), "{refused:?}");
    let unknown =
        cluster.leader().members.remove(&mut invocation, NodeId(9), true).await.unwrap_err();
    assert!(matches!(unknown, Error::NotFound(_)), "{unknown:?}");
    let removed = cluster
        .leader()
        .members
        .remove(&mut cluster.invocation(Action::RemoveNode), gone, true)
        .await
        .unwrap();
    assert_eq!(removed.value.standing, Standing::Removed);
    cluster
        .until("two are left, under a fresh KEK", |cluster| {
            let Some(leader) = cluster.nodes.values().find(|node| node.is_leader()) else {
                return false;
            };
            let (active, left) = leader.replica().read(|view| {
                let cluster = view::cluster(view).unwrap().unwrap();
                let active = view::epoch(view, cluster.active_epoch).unwrap().unwrap();
                let epochs = view::epochs(view).unwrap();
                let others = epochs.iter().filter(|other| other.epoch != active.epoch);
                let left =
                    others.map(|other| view::count_under(view, other.epoch).unwrap()).sum::<u64>();
                (active, left)
            });
            left == 0
                && !active.shares.contains_key(&gone)
                && active.acknowledged.len() == 2
                && leader.replica().status().voters == [active.acknowledged.clone()]
        })
        .await;
    cluster.decrypts("k69", &ciphertext).await.unwrap();
    let roster = &cluster.leader().roster;
    assert!(roster.peer(gone).is_none());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_away_is_met_by_a_leader_it_does_not_know() {
    let mut cluster = Cluster::of_three().await;
    let away = NodeId(3);
    if cluster.leader().node_id() == away {
        let mut invocation = cluster.invocation(Action::TransferLeader);
        cluster.leader().leadership.transfer(&mut invocation, Some(NodeId(1))).await.unwrap();
        cluster.until("another leads", |cluster| cluster.nodes[&1].is_leader()).await;
    }
    let stopped = cluster.stop_node(away).await;

    let newest = cluster.admit("n4").await;
    cluster
        .until("the newest votes and could lead", |cluster| {
            let status = cluster.nodes[&newest.0].replica().status();
            status.voters.len() == 1
                && status.voters[0].contains(&newest)
                && cluster.nodes[&newest.0].condition.is_fit()
        })
        .await;
    cluster
        .leader()
        .leadership
        .transfer(&mut cluster.invocation(Action::TransferLeader), Some(newest))
        .await
        .unwrap();
    cluster.until("it leads", |cluster| cluster.nodes[&newest.0].is_leader()).await;

    cluster.start_again(&stopped, &stopped.me.peer_address).await;
    cluster.until("it takes part again", |cluster| cluster.at_rest(4)).await;
    cluster.stop().await;
}

/// The node still has its HSM and join token, but has lost its Raft votes and log, so it must not
/// rejoin under its old ID.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_ran_before_does_not_come_back_with_an_empty_directory() {
    let cluster = Cluster::of_three().await;
    let follows = |(id, _): &(&u64, &String)| !cluster.nodes[*id].is_leader();
    let (id, ticket) = cluster.tickets.iter().find(follows).unwrap();
    let node = &cluster.nodes[id];
    let NodeInfo { name, api_address, peer_address, .. } = node.handles.local.node().clone();
    let format_max = model::FORMAT;
    let me = Newcomer { name, api_address, peer_address, zone: None, format_max, replace: false };
    let addresses = [cluster.leader().handles.local.node().peer_address.clone()];
    let deadline = Instant::now() + PATIENCE;
    let again = join(&node.slot, ticket, &addresses, &me, deadline, |_| ()).await;
    let Err(JoinError::Refused(why)) = again else { panic!("{again:?}") };
    assert!(why.contains("used up"), "{why}");
    // Repeating the removal with the same idempotency key replays the result. Without the key, it
    // fails with `NotFound`.
    let idempotency = Some(pipeline::IdempotencyKey { key: "k".into(), fingerprint: [1; 32] });
    let once = Invocation { idempotency, ..cluster.invocation(Action::RemoveNode) };
    let again = Invocation { operation: OperationId([7; 16]), ..once.clone() };
    for (mut invocation, replayed) in [(once, false), (again, true)] {
        let removed =
            cluster.leader().members.remove(&mut invocation, NodeId(*id), true).await.unwrap();
        assert_eq!(removed.replayed, replayed);
    }
    let unnamed = cluster
        .leader()
        .members
        .remove(&mut cluster.invocation(Action::RemoveNode), NodeId(*id), true)
        .await;
    assert!(matches!(unnamed, Err(Error::NotFound(_))), "{unnamed:?}");
    cluster.stop().await;
}
