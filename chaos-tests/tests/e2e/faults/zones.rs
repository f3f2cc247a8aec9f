//! Tests that five nodes in three availability zones survive the loss of any one zone.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::Outcome;
use chaos_tests::random::Random;
use chaos_tests::workload::{Load, LoadSize};
use tokio::time::{Instant, sleep};

use crate::e2e::faults::paused_leader::create_test_value;
use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, figure, size, until};

const ZONES: &[&str] = &["a", "a", "b", "b", "c"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_one_zone_may_be_lost() {
    let seed = Random::seed();
    let options = ClusterOptions { nodes: 5, zones: ZONES, ..ClusterOptions::default() };
    let mut cluster = DevCluster::start(&options).await;
    let load_size = LoadSize { keys: 20, values: size("CHAOS_VALUES", 100) };
    let mut load = Load::values(&cluster, clients(4), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(5), || acknowledged.size().1 >= load_size.values)
        .await;

    let mut outages = Vec::new();
    for zone in ["a", "b", "c"] {
        await_zone_tolerance(&cluster).await;
        let nodes: Vec<_> = (0..5).filter(|node| ZONES[*node] == zone).collect();
        for node in &nodes {
            cluster.kill(*node);
        }
        let killed = Instant::now();
        let mut caller = load.caller(&cluster, 1000);
        let probe = acknowledged.values().swap_remove(0);
        for node in cluster.alive() {
            while !matches!(caller.decrypt(node, &probe).await, Outcome::Ok(_)) {
                assert!(
                    killed.elapsed() < Duration::from_secs(10),
                    "no service without zone {zone}"
                );
            }
        }
        let leader = cluster.leader().await;
        create_test_value(&mut caller, leader, &format!("without-{zone}")).await;
        outages.push(format!("{zone}: {} ms", killed.elapsed().as_millis()));
        for node in nodes {
            cluster.restart(node).await;
        }
        cluster.await_caught_up().await;
    }
    load.stop().await;
    figure("zones lost, and until everything worked through every node left", outages.join(", "));
    check_history("zones", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
}

async fn await_zone_tolerance(cluster: &DevCluster) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let survives = cluster.status().await.survives;
        if (survives.nodes, survives.zones) == (2, 1) {
            return;
        }
        assert!(Instant::now() < deadline, "five good nodes, but it says {survives:?}");
        sleep(Duration::from_millis(50)).await;
    }
}
