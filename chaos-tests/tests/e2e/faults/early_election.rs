//! Tests that followers campaign early if the leader's process is gone, and only then.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, PeerNetwork};
use chaos_tests::proxy::Link;
use tokio::time::sleep;

use crate::e2e::support::metric;

/// Starts a cluster whose timeouts are so long that a busy machine causes no election. Returns it
/// with its leader and followers.
async fn start() -> (DevCluster, usize, [usize; 2]) {
    let options = ClusterOptions { network: PeerNetwork::Proxied, ..ClusterOptions::three_nodes() };
    let mut cluster = DevCluster::start(&options).await;
    for node in 0..3 {
        let timeouts = "\n[raft]\nelection_min = \"1s\"\nelection_max = \"2s\"\n";
        cluster.reconfigure(node, |config| config + timeouts).await;
    }
    cluster.await_caught_up().await;
    let leader = cluster.leader().await;
    (cluster, leader, [(leader + 1) % 3, (leader + 2) % 3])
}

async fn early_elections(cluster: &DevCluster, nodes: [usize; 2]) -> u64 {
    let count = async |node| metric(cluster, node, "strongroom_raft_early_elections_total").await;
    count(nodes[0]).await.unwrap() + count(nodes[1]).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_follower_campaigns_early_after_a_kill() {
    let (mut cluster, leader, followers) = start().await;
    let before = early_elections(&cluster, followers).await;
    cluster.kill(leader);
    cluster.leader().await;
    assert_eq!(early_elections(&cluster, followers).await, before + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resets_cause_no_election_and_a_paused_leader_no_early_one() {
    let (cluster, leader, followers) = start().await;
    let before = early_elections(&cluster, followers).await;
    let term = cluster.status().await.term;
    let proxy = cluster.proxy.as_ref().unwrap();
    for _ in 0..10 {
        proxy.partition(&[leader], Link::CUT);
        sleep(Duration::from_millis(20)).await;
        proxy.heal();
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(cluster.status().await.term, term);

    cluster.pause(leader);
    cluster.leader_among(&followers).await;
    cluster.resume(leader);
    assert_eq!(early_elections(&cluster, followers).await, before);
}
