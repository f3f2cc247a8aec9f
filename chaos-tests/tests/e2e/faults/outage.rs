//! Tests the logs, status and health output that an operator sees while the cluster has no quorum.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{health, output_text};

use crate::e2e::support::until;

const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_survivor_names_the_lost_voters_and_the_next_step() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    cluster.kill(0);
    cluster.restart(0).await;
    let log = cluster.log_since_restart(0);
    // Lose quorum twice with node 0 as the only survivor: first while it is the leader, then while
    // it is a follower.
    for leader in [0, 1] {
        cluster.await_caught_up().await;
        cluster.make_leader(leader).await;
        let before = fs::read_to_string(&log).unwrap().len();
        let logged = |text| fs::read_to_string(&log).unwrap()[before..].contains(text);
        cluster.kill(1);
        cluster.kill(2);
        until("the log names the loss", WAIT_TIMEOUT, || logged("reaches 1 of 3 voters")).await;

        let status = output_text(&cluster.run_cli(&["status"]).await);
        assert!(status.contains("next step: start the nodes"), "{status}");
        let health = health(&cluster.nodes[0].config).await;
        assert_eq!((health.status.code(), &*health.stdout), (Some(1), &b"recovering\n"[..]));
        for part in ["no quorum", "n2", "n3", "strongroom recover"] {
            assert!(output_text(&health).contains(part), "{}", output_text(&health));
        }

        cluster.restart(1).await;
        cluster.restart(2).await;
        until("the log names the end", WAIT_TIMEOUT, || logged("has a leader again")).await;
    }
}
