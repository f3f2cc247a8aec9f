//! Tests `strongroom recover` after two of three nodes are lost. With operator approval the
//! survivor forms a new cluster, which the old nodes cannot rejoin.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::history::Outcome;
use chaos_tests::joining_node::{output_text, run};
use chaos_tests::random::Random;
use chaos_tests::workload::{Caller, Load, LoadSize, Value};
use crypto::sign::OperatorKey;
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use wire::{ClusterStatus, NodeId};

use crate::e2e::operations::join::admit;
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::{clients, figure, size, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_survivor_makes_a_new_cluster() {
    let load_size = LoadSize { keys: size("CHAOS_KEYS", 20), values: size("CHAOS_VALUES", 60) };
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let mut load = Load::values(&cluster, clients(4), load_size, Random::seed());
    let acknowledged = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(10), || {
        acknowledged.size().1 >= load_size.values
    })
    .await;
    load.stop().await;
    cluster.await_caught_up().await;
    let before = cluster.status().await;
    let survivor = (cluster.leader().await + 1) % 3;
    let other = (survivor + 1) % 3;
    let last = (survivor + 2) % 3;

    assert_recover_fails(&cluster, survivor, &[], "is in use by another strongroom server").await;
    cluster.kill(survivor);
    cluster.await_exit(survivor).await;
    assert_recover_fails(&cluster, survivor, &[], "with this node that is a quorum").await;
    cluster.kill(other);
    cluster.await_exit(other).await;
    let message = format!("{} responded", cluster.nodes[last].name);
    assert_recover_fails(&cluster, survivor, &[], &message).await;
    cluster.kill(last);
    cluster.await_exit(last).await;
    let both = [&*cluster.nodes[other].name, &cluster.nodes[last].name].map(str::to_owned);
    assert_recover_fails(&cluster, survivor, &[], "may still be running").await;
    let one = [both[0].clone()];
    assert_recover_fails(&cluster, survivor, &one, "may still be running").await;
    let unknown = [both[0].clone(), "n9".to_owned()];
    assert_recover_fails(
        &cluster,
        survivor,
        &unknown,
        "n9 is not one of this cluster's other voters",
    )
    .await;
    let foreign = cluster.folder().join("stranger.pem");
    let key = OperatorKey::generate().expect("randomness");
    std::fs::write(&foreign, key.to_pem().as_bytes()).expect("written");
    let rejected = recover(&cluster, survivor, &both, &foreign).await;
    assert!(output_text(&rejected).contains("0 operators signed"), "{}", output_text(&rejected));

    let started = Instant::now();
    let recovered = recover(&cluster, survivor, &both, &cluster.operator_key).await;
    assert!(recovered.status.success(), "{}", output_text(&recovered));
    let report: serde_json::Value = serde_json::from_slice(&recovered.stdout).expect("JSON");
    assert_ne!(report["cluster_id"], before.cluster_id.as_str());
    assert_eq!(report["lineage_id"], before.lineage_id.as_str());
    cluster.nodes[survivor].id = report["node_id"].as_u64().expect("a number");
    cluster.restart(survivor).await;
    figure("seconds until the survivor serves", started.elapsed().as_secs());
    let values = acknowledged.values();
    assert_all_decrypt(&load, &cluster, survivor, &values).await;

    // Add two new nodes to replace the lost ones.
    for name in ["n4", "n5"] {
        let new_node = cluster.start_joining_node(name).await;
        let id = admit(&cluster, &new_node).await;
        new_node.add_to_cluster(&mut cluster, id);
    }
    let members = [survivor, 3, 4];
    let healthy = await_healthy(&cluster, survivor, &members).await;
    figure("keys rotated", healthy.succession.as_ref().map_or(0, |before| before.rotated));

    // If the lost nodes return, they form the old cluster again and must stay separate from the new
    // one.
    for node in [other, last] {
        cluster.respawn(node).await;
    }
    for node in [other, last] {
        cluster.await_serving(node).await;
        let old = cluster.direct(node).cluster().await.expect("it is the old cluster");
        assert_eq!(old.cluster_id, before.cluster_id);
    }
    let addresses = [survivor, other].map(|node| &*cluster.nodes[node].address).join(",");
    for (command, code) in [("status", 0), ("status --check", 2), ("doctor", 1)] {
        let printed = run_cli(&cluster, &format!("{command} --addr {addresses}"), code);
        let is_reported =
            [&before, &healthy].iter().all(|status| printed.contains(&status.cluster_id));
        assert!(printed.contains("2 different clusters") && is_reported, "{printed}");
    }
    // Watch long enough for the old nodes to contact the survivor, be rejected and try again.
    let quiet_until = Instant::now() + Duration::from_secs(6);
    while Instant::now() < quiet_until {
        let status = cluster.direct(survivor).cluster().await.expect("the node responds");
        assert_eq!(status.cluster_id, healthy.cluster_id);
        assert_eq!(ids(&status), ids(&healthy), "an old node rejoined");
        let led = status.leader.is_none_or(|leader| ids(&healthy).contains(&leader));
        assert!(led, "an old node leads: {status:?}");
        sleep(Duration::from_millis(100)).await;
    }
    for node in members {
        assert_all_decrypt(&load, &cluster, node, &values).await;
    }
    figure("values that decrypt on every node", values.len());
}

fn ids(status: &ClusterStatus) -> Vec<NodeId> {
    status.nodes.iter().map(|node| node.id).collect()
}

async fn recover(cluster: &DevCluster, node: usize, gone: &[String], key: &Path) -> Output {
    let mut command = Command::new(binary());
    command.arg("recover").arg("--config").arg(&cluster.nodes[node].config);
    command.arg("--operator-key").arg(key).args(["--reason", "two of three burned"]);
    if !gone.is_empty() {
        command.args(["--i-know-that-these-nodes-are-gone", &gone.join(",")]);
    }
    run(&mut command).await
}

/// Asserts that `recover` fails with the message `expected` and leaves `node.json` unchanged.
async fn assert_recover_fails(cluster: &DevCluster, node: usize, gone: &[String], expected: &str) {
    let file = cluster.nodes[node].data_dir.join("node.json");
    let before = std::fs::read(&file).expect("node.json exists");
    let rejected = recover(cluster, node, gone, &cluster.operator_key).await;
    assert!(
        !rejected.status.success() && output_text(&rejected).contains(expected),
        "{}",
        output_text(&rejected)
    );
    assert_eq!(std::fs::read(&file).expect("node.json exists"), before);
}

async fn assert_all_decrypt(load: &Load, cluster: &DevCluster, node: usize, values: &[Value]) {
    let caller: Caller = load.caller(cluster, 1000);
    for value in values {
        let decrypted = caller.decrypt(node, value).await;
        assert!(matches!(decrypted, Outcome::Ok(_)), "{}: {decrypted:?}", cluster.nodes[node].name);
    }
}

/// Waits until every node is a voter with the current KEK, and every key has been rewrapped and
/// rotated.
async fn await_healthy(cluster: &DevCluster, node: usize, nodes: &[usize]) -> ClusterStatus {
    let deadline = Instant::now() + Duration::from_mins(2);
    loop {
        let status = cluster.direct(node).cluster().await.expect("the node responds");
        let rotated = status.succession.as_ref().is_some_and(|before| before.rotated_at.is_some());
        let copies = usize::try_from(status.kek.copies).is_ok_and(|copies| copies == nodes.len());
        if rotated
            && copies
            && status.kek.rewrapped == status.kek.total
            && status.survives.nodes == 1
        {
            crate::e2e::audit::log::assert_log_continues(&cluster.direct(node), "recovered").await;
            return status;
        }
        assert!(Instant::now() < deadline, "the cluster is not healthy: {status:?}");
        sleep(Duration::from_millis(50)).await;
    }
}
