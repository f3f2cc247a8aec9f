//! Tests of members that change their address, and of cloned members.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cloned_member_withdraws_and_the_original_continues() {
    Box::pin(assert_clones_withdraw(1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cloning_all_members_does_not_disrupt_the_cluster() {
    Box::pin(assert_clones_withdraw(3)).await;
}

/// Starts clones of `count` members, followers first, and asserts that every clone withdraws from
/// Raft.
async fn assert_clones_withdraw(count: usize) {
    let cluster = TestCluster::three_nodes().await;
    let mut copies = Vec::new();
    for node_id in cluster.leader_first().into_iter().rev().take(count) {
        let original = cluster.nodes[&node_id.0].restart_info();
        // Retry if the clone refuses to start, which happens when two members report that its data
        // is out of date.
        copies.push(loop {
            let clone_dir = tempfile::tempdir().unwrap();
            let name = &original.me.name;
            copy(&cluster.dir.path().join(name), &clone_dir.path().join(name));
            let token = token_path(cluster.dir.path(), name);
            std::fs::copy(token, token_path(clone_dir.path(), name)).unwrap();
            match original.start(clone_dir.path(), "127.0.0.1:0", BTreeMap::new()).await {
                Ok(copied) => break (copied, original, clone_dir),
                Err(OpenError::RolledBack { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        });
    }
    let have_withdrawn = |_: &TestCluster| {
        copies.iter().all(|(copied, ..)| copied.condition.exclusion_reason().is_some())
    };
    cluster.wait_until("all clones have withdrawn", have_withdrawn).await;
    cluster.create_key("k").await;
    for (copied, original, _clone_dir) in copies {
        assert!(cluster.nodes[&original.id.0].condition.exclusion_reason().is_none());
        for node in cluster.nodes.values() {
            assert_eq!(
                node.roster.peer(original.id).unwrap().peer_address,
                original.me.peer_address
            );
        }
        copied.stop().await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_advertised_address_is_ignored() {
    let mut cluster = TestCluster::three_nodes().await;
    let [leader, _, node_id] = cluster.leader_first();
    let mut stopped = cluster.stop_node(node_id).await;
    let listens = stopped.me.peer_address.clone();
    // Advertise an address on which nothing is listening.
    stopped.me.peer_address = "127.0.0.1:1".into();
    cluster.restart_node(&stopped, &listens).await;
    cluster
        .wait_until("the node warns about its address", |cluster| {
            let lines = cluster.nodes[&node_id.0].condition.warnings().lines();
            lines.iter().any(|line| line.contains("does not reach this node at 127.0.0.1:1"))
        })
        .await;
    cluster.wait_until("the node has rejoined", |cluster| cluster.is_steady(3)).await;
    assert_eq!(cluster.nodes[&leader.0].roster.peer(node_id).unwrap().peer_address, listens);
    cluster.stop().await;
}

/// One node is down, and another restarts at a new address with an outdated log. Only the third can
/// win the election, and it needs the moved node's vote. It must therefore learn the new address
/// while nothing can be committed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_moved_is_found_without_a_leader() {
    let mut cluster = TestCluster::three_nodes().await;
    let [stays, down, moves] = cluster.leader_first();
    let stopped = cluster.stop_node(moves).await;
    cluster.create_key("k").await;
    cluster.stop_node(down).await;
    cluster.restart_node(&stopped, "127.0.0.1:0").await;
    cluster
        .wait_until("the old leader is re-elected", |cluster| cluster.nodes[&stays.0].is_leader())
        .await;
    cluster.create_key("l").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_can_move_if_one_has_address_overrides() {
    let mut cluster = TestCluster::three_nodes().await;
    let mut stopped = Vec::new();
    for node in cluster.leader_first() {
        stopped.push(cluster.stop_node(node).await);
    }
    let mut moved = BTreeMap::new();
    for one in &mut stopped {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        one.me.peer_address = listener.local_addr().unwrap().to_string();
        moved.insert(one.me.name.clone(), one.me.peer_address.clone());
    }
    for (number, one) in stopped.iter().enumerate() {
        let moved = if number == 0 { moved.clone() } else { BTreeMap::new() };
        let home = cluster.dir.path().to_owned();
        let node = one.start(&home, &one.me.peer_address, moved).await.unwrap();
        cluster.nodes.insert(one.id.0, node);
    }
    cluster.wait_until("they found one another", |cluster| cluster.is_steady(3)).await;
    let is_committed = |cluster: &TestCluster| {
        let members = cluster.leader().replica().read(|view| view::members(view)).unwrap();
        members.iter().all(|member| moved[&member.name] == member.peer_address)
    };
    cluster.wait_until("the new addresses are committed", is_committed).await;
    cluster.stop().await;
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
