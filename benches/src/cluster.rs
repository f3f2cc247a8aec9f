//! Helpers for running the load generator against a local Strongroom cluster.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::str::FromStr;

use chaos_tests::dev_cluster::{DevCluster, binary};
use wire::{CreateKey, ServeOn, SettingsPatch};

use crate::load::{LoadTarget, Request, Workload};

/// Returns a load target that spreads connections over all nodes.
pub fn target(cluster: &DevCluster) -> LoadTarget {
    let addresses = cluster.nodes.iter().map(|node| address(&node.address)).collect();
    let processes = cluster.nodes.iter().map(|node| node.process_id).collect();
    let ca = fs::read_to_string(&cluster.ca).expect("the CA is a file");
    LoadTarget::new(addresses, processes, &cluster.token, &ca)
}

/// Returns the `strongroom` command, with the cluster's first node and its token.
pub fn command_line(cluster: &DevCluster) -> Command {
    let mut command = Command::new(binary());
    command.env("STRONGROOM_ADDR", &cluster.nodes[0].address);
    command.env("STRONGROOM_CACERT", &cluster.ca).env("STRONGROOM_TOKEN", &cluster.token);
    command
}

/// Returns the address of each node's metrics endpoint.
pub fn metrics(cluster: &DevCluster) -> Vec<SocketAddr> {
    cluster.nodes.iter().map(|node| address(&node.admin_address)).collect()
}

/// Returns a workload in which each request creates a new key whose name starts with `prefix`.
pub fn create(target: &LoadTarget, prefix: &str) -> Workload {
    let token = target.token.clone();
    let prefix = prefix.to_owned();
    Workload::new(move |name| {
        let key = CreateKey { name: format!("{prefix}-{name}"), ..CreateKey::default() };
        Request::json(&token, "/v1/keys", &key)
    })
}

/// Changes the setting `serve_on`, and waits until every node knows it.
pub async fn set_serve_on(cluster: &DevCluster, serve_on: ServeOn) {
    let client = cluster.client();
    let patch = SettingsPatch { serve_on: wire::Patch::Set(serve_on), ..SettingsPatch::default() };
    client.update_settings(&patch).await.expect("the setting is changed");
    cluster.await_caught_up().await;
}

/// Makes the first node the leader, and returns the nodes that then compute operations: the followers
/// with `any`, and otherwise the leader.
pub async fn computing_nodes(cluster: &DevCluster, serve_on: ServeOn) -> LoadTarget {
    cluster.make_leader(0).await;
    set_serve_on(cluster, serve_on).await;
    let mut target = target(cluster);
    let followers = target.addresses.split_off(1);
    if serve_on == ServeOn::Any {
        target.addresses = followers;
    }
    target
}

fn address(text: &str) -> SocketAddr {
    text.parse().expect("dev listens on 127.0.0.1")
}

/// Reads a benchmark parameter from environment variable `name`, or returns the given default.
pub fn env_or<T: FromStr>(name: &str, default: T) -> T {
    std::env::var(name).map_or(default, |text| {
        text.parse().unwrap_or_else(|_| panic!("{name} must be a number, got {text}"))
    })
}
