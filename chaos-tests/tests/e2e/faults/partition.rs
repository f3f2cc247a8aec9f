//! Tests a leader that is partitioned from its peers but still reachable by clients.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, PeerNetwork};
use chaos_tests::history::Outcome;
use chaos_tests::proxy::{Delivery, Link};
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use tokio::time::Instant;

use crate::e2e::faults::paused_leader::{assert_rejected_everywhere, create_test_value, revoke};
use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, figure, size};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_cut_off_from_its_peers_serves_nothing() {
    let seed = Random::seed();
    let partitions = size("CHAOS_PARTITIONS", 3);
    let cluster = DevCluster::start(&ClusterOptions {
        network: PeerNetwork::Proxied,
        ..ClusterOptions::default()
    })
    .await;
    let proxy = cluster.proxy.as_ref().expect("the proxy is enabled");
    let mut load = Load::mixed(&cluster, clients(4), 8, seed);

    let mut heals = Vec::new();
    for partition in 0..partitions {
        let mut caller = load.caller(&cluster, 1000);
        let leader = cluster.leader().await;
        let others: Vec<_> = cluster.alive().into_iter().filter(|node| *node != leader).collect();
        let value = create_test_value(&mut caller, leader, &format!("cut-off-{partition}")).await;

        match [Link::CUT, Link::BLACK_HOLE, Link::NO_RESPONSES][partition % 3] {
            // An asymmetric partition: the leader's messages arrive, but it receives nothing.
            Link::NO_RESPONSES => {
                for other in &others {
                    proxy.set(leader, *other, Link::NO_RESPONSES);
                    proxy.set(*other, leader, Link { requests: Delivery::Hold, ..Link::default() });
                }
            }
            link => proxy.partition(&[leader], link),
        }
        revoke(&caller, &others, &value.key).await;
        assert_rejected_everywhere(&cluster, &load, &value).await;
        // The majority side keeps serving without the old leader.
        create_test_value(&mut caller, cluster.leader_among(&others).await, "meanwhile").await;

        let healed = Instant::now();
        proxy.heal();
        for node in cluster.alive() {
            cluster.await_serving(node).await;
        }
        cluster.await_caught_up().await;
        heals.push(healed.elapsed());
    }
    load.stop().await;
    heals.sort();
    figure("partitions of the leader", partitions);
    figure("longest time to heal", format!("{} ms", heals[heals.len() - 1].as_millis()));
    check_history("partition", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_link_slows_nobody_else() {
    let cluster = DevCluster::start(&ClusterOptions {
        network: PeerNetwork::Proxied,
        ..ClusterOptions::default()
    })
    .await;
    let proxy = cluster.proxy.as_ref().expect("the proxy is enabled");
    let load = Load::mixed(&cluster, 0, 1, 0);
    let mut caller = load.caller(&cluster, 0);
    let leader = cluster.leader().await;
    let slow = (leader + 1) % 3;
    proxy.set(leader, slow, Link::slow(Duration::from_millis(80)));
    let start = Instant::now();
    let value = create_test_value(&mut caller, leader, "quick").await;
    for _ in 0..20 {
        assert!(matches!(caller.decrypt(leader, &value).await, Outcome::Ok(_)));
    }
    let each = start.elapsed() / 23;
    // Only the link to one follower is slow. The leader and the other follower form a quorum, so
    // requests must stay fast.
    assert!(each < Duration::from_millis(80), "{each:?} an operation");
    check_history("slow-link", 0, &load.recorder.history());
}
