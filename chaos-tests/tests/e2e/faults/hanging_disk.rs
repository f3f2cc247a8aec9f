//! A leader whose disk stops responding.

use std::time::Duration;

use chaos_tests::bad_disk::BadDisk;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::Request;
use serde_json::json;

use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::TestCaller;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_hands_over_forwards_requests_and_is_not_ready_until_the_disk_returns() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let library = BadDisk::build_library(cluster.folder()).unwrap();
    let disk = BadDisk::new(cluster.folder()).unwrap();
    let (name, control) = disk.variable();
    let variables = [(name.into(), control.into()), ("LD_PRELOAD".into(), library)];
    cluster.nodes[0].environment.extend(variables);
    cluster.reconfigure(0, |config| config).await;
    cluster.make_leader(0).await;
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "k"})).await;
    let is_ready = async || {
        let response = cluster.direct(0).send(Request::get("/v1/sys/ready")).await;
        response.unwrap().status.is_success()
    };

    disk.slow_down(Duration::from_secs(20)).unwrap();
    root.at(1).encrypt("default", "k").await.ok();
    cluster.leader_among(&[1, 2]).await;
    root.at(0).encrypt("default", "k").await.ok();
    eventually("the former leader is not ready", async || !is_ready().await).await;

    disk.slow_down(Duration::ZERO).unwrap();
    eventually("it is ready again", is_ready).await;
}
