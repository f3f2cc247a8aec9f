//! Tests that every node can use the keys after the leadership is transferred to it.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::Outcome;
use chaos_tests::workload::{Load, LoadSize};

use crate::e2e::support::check_history;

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
