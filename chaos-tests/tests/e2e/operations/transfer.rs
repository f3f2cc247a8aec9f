//! Tests that planned leadership transfers fail no client request.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::Outcome;
use chaos_tests::random::Random;
use chaos_tests::workload::{Load, LoadSize};
use tokio::time::{Instant, sleep};

use crate::e2e::support::{check_history, clients, figure, size, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_transfer_fails_no_request() {
    let seed = Random::seed();
    let transfers = size("CHAOS_TRANSFERS", 3);
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let load_size = LoadSize { keys: 20, values: 1_000 };
    let mut load = Load::values(&cluster, clients(8), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(1), || acknowledged.size().1 > 20).await;

    for transfer in 0..transfers {
        let before = cluster.leader().await;
        let to = cluster.nodes[(before + 1 + transfer % 2) % cluster.nodes.len()].id;
        cluster.client().transfer_leader(Some(to)).await.expect("the leader hands over");
        let deadline = Instant::now() + Duration::from_secs(10);
        while cluster.nodes[cluster.leader().await].id != to {
            assert!(Instant::now() < deadline, "{to} does not lead");
            sleep(Duration::from_millis(10)).await;
        }
    }
    load.stop().await;

    let history = load.recorder.history();
    let failed: Vec<_> =
        history.0.iter().filter(|one| !matches!(one.outcome, Outcome::Ok(_))).collect();
    let slowest = history.0.iter().map(|one| one.returned - one.called).max().unwrap_or_default();
    figure("transfers", transfers);
    figure("requests", history.0.len());
    figure("requests failed", failed.len());
    figure("slowest request", format!("{} ms", slowest / 1_000_000));
    check_history("transfer", seed, &history);
    assert!(failed.is_empty(), "{} requests failed, the first: {:?}", failed.len(), failed[0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_decrypts_as_leader() {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 5, ..ClusterOptions::default() }).await;
    let load = Load::values(&cluster, 0, LoadSize { keys: 0, values: 0 }, 0);
    let mut caller = load.caller(&cluster, 0);
    assert!(matches!(caller.create(0, "travels").await, Outcome::Ok(_)));
    let (_, value) = caller.encrypt(0, "travels", 100).await;
    let value = value.expect("encrypted");
    for node in 0..cluster.nodes.len() {
        cluster.make_leader(node).await;
        let outcome = caller.decrypt(node, &value).await;
        assert!(matches!(outcome, Outcome::Ok(_)), "node {node} leads: {outcome:?}");
    }
    check_history("every-leader", 0, &load.recorder.history());
}
