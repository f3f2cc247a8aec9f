//! Tests a cluster with inter-region network latency between its nodes.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, PeerNetwork};
use chaos_tests::proxy::Link;
use tokio::time::{Instant, sleep};
use wire::CreateKey;

use crate::e2e::support::{figure, size};

/// The time limit for a read plus a write. Forwarding and replication take only a few round trips.
const LATENCY_LIMIT: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn distant_members_serve_after_being_idle() {
    let rest = Duration::from_secs(size("CHAOS_REST_S", 1) as u64);
    let cluster = DevCluster::start(&ClusterOptions {
        network: PeerNetwork::Proxied,
        ..ClusterOptions::three_nodes()
    })
    .await;
    let proxy = cluster.proxy.as_ref().expect("the proxy is enabled");
    let key = |name: &str| CreateKey { name: name.into(), ..CreateKey::default() };
    cluster.client().create_key(&key("first")).await.expect("created");
    for round_trip in [80, 150] {
        for from in cluster.alive() {
            for to in cluster.alive() {
                proxy.set(from, to, Link::with_round_trip(Duration::from_millis(round_trip)));
            }
        }
        for node in cluster.alive() {
            cluster.await_serving(node).await;
        }
        let mut slowest = Duration::ZERO;
        for node in cluster.alive() {
            // Leave the cluster idle first, so that only heartbeats maintain leadership.
            sleep(rest).await;
            let client = cluster.direct(node);
            let started = Instant::now();
            client.key("first").await.expect("a read after a rest");
            let created = client.create_key(&key(&format!("after-{round_trip}-{node}"))).await;
            created.expect("a change after a rest");
            slowest = slowest.max(started.elapsed());
        }
        let description = format!("slowest read and change after a rest, {round_trip} ms apart");
        figure(&description, format!("{} ms", slowest.as_millis()));
        assert!(slowest < LATENCY_LIMIT, "{slowest:?}");
    }
}
