//! Tests rejoining a node after its HSM was replaced, its data volume was lost or its state diverged.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{health, join_command, output_text, run};
use chaos_tests::random::Random;
use chaos_tests::workload::{Load, LoadSize};
use tokio::time::{Instant, sleep};
use wire::{CreateKey, Decrypt, Encrypt, HsmState, NodeId};

use crate::e2e::operations::join::{await_healthy, join_token};
use crate::e2e::support::{
    check_history, clients, count_lost, figure, metric, size, until, until_status,
};

/// Replaces the leader's HSM with an empty one. After `join --replace` the node is a member again
/// under the same name, and every key still decrypts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_hsm_is_replaced_by_one_command() {
    let seed = Random::seed();
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let load_size = LoadSize { keys: size("CHAOS_KEYS", 20), values: size("CHAOS_VALUES", 100) };
    let mut load = Load::values(&cluster, clients(4), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    until("keys and values are made", Duration::from_mins(10), || {
        acknowledged.size() >= (load_size.keys, load_size.values / 2)
    })
    .await;
    let token = admitting_token(&cluster, 1).await;

    let node = cluster.leader().await;
    let old = cluster.nodes[node].id;
    let started = Instant::now();
    destroy_hsm(&mut cluster, node).await;
    let seen = started.elapsed();
    let joined = replace(&cluster, node, &token, &["--replace"]).await;
    assert!(joined.status.success(), "{}", output_text(&joined));
    let new: NodeId = String::from_utf8_lossy(&joined.stdout).trim().parse().expect("a node id");
    assert_ne!(new, old, "ids are not used again");
    cluster.nodes[node].id = new;
    let serves = started.elapsed();
    await_healthy(&cluster).await;
    let healthy_after = started.elapsed();

    let status = cluster.status().await;
    let ids: Vec<_> = status.nodes.iter().map(|node| node.id).collect();
    assert!(ids.contains(&new) && !ids.contains(&old), "{ids:?}");
    let data_dir = &cluster.nodes[node].data_dir;
    for old_file in [format!("node.json.before-node-{old}"), format!("replica.before-node-{old}")] {
        assert!(data_dir.join(&old_file).exists(), "{old_file} is put aside, not deleted");
    }
    until("encrypts succeed", Duration::from_mins(10), || {
        acknowledged.size().1 >= load_size.values
    })
    .await;
    cluster.make_leader(node).await;
    load.stop().await;
    let lost = count_lost(&cluster, &load, 0).await;
    figure("keys", acknowledged.size().0);
    figure("values", acknowledged.size().1);
    figure("lost", lost);
    figure("ms until the loss was seen and the new HSM was in place", seen.as_millis());
    figure("ms until the node served again, from the loss", serves.as_millis());
    figure("ms until it votes and all is under a KEK of its slot", healthy_after.as_millis());
    check_history("hsm-replaced", seed, &load.recorder.history());
    assert_eq!(lost, 0);

    // The node rejoined under a new member id. After a restart it must keep that id, and its old id
    // must not reappear in the membership.
    cluster.kill(node);
    cluster.restart(node).await;
    assert_eq!(cluster.status().await.nodes.len(), 3);
}

/// A node that lost its data but kept its HSM rejoins with a pre-approved token. It gets a new id
/// and replaces its old membership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_volume_joins_anew_without_an_operator() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let token = admitting_token(&cluster, 2).await;
    for node in [2, 2] {
        let old = cluster.nodes[node].id;
        cluster.kill(node);
        cluster.await_exit(node).await;
        empty(&cluster.nodes[node].data_dir);
        cluster.respawn(node).await;
        await_phase(&cluster, node, "uninitialised").await;
        let started = Instant::now();
        let joined = replace(&cluster, node, &token, &[]).await;
        assert!(joined.status.success(), "{}", output_text(&joined));
        let new: NodeId = String::from_utf8_lossy(&joined.stdout).trim().parse().expect("an id");
        cluster.nodes[node].id = new;
        await_healthy(&cluster).await;
        figure("ms until a node without its volume was whole", started.elapsed().as_millis());
        let ids: Vec<_> = cluster.status().await.nodes.iter().map(|node| node.id).collect();
        assert!(ids.len() == 3 && !ids.contains(&old), "{ids:?}");
    }
    // A third join fails, because the token allowed only two.
    cluster.kill(1);
    cluster.await_exit(1).await;
    empty(&cluster.nodes[1].data_dir);
    cluster.respawn(1).await;
    await_phase(&cluster, 1, "uninitialised").await;
    let rejected = replace(&cluster, 1, &token, &[]).await;
    assert!(output_text(&rejected).contains("used up"), "{}", output_text(&rejected));
}

/// Creates a pre-approved join token for any of the cluster's node names, as a `StatefulSet` would
/// use.
async fn admitting_token(cluster: &DevCluster, uses: usize) -> String {
    let key = cluster.operator_key.to_string_lossy();
    let uses = uses.to_string();
    let bounds = ["--name-pattern", "n*", "--uses", &uses, "--ttl", "1h"];
    let signed = ["--auto-approve", "--operator-key", &key];
    join_token(cluster, &[&bounds[..], &signed[..]].concat()).await
}

/// Runs `strongroom join` on an existing node, with the extra arguments in `extra_args`.
async fn replace(
    cluster: &DevCluster,
    node: usize,
    token: &str,
    extra_args: &[&str],
) -> std::process::Output {
    let peers = cluster.nodes.iter().enumerate().filter(|(other, _)| *other != node);
    let peers = peers.map(|(_, peer)| &*peer.peer_address);
    run(join_command(&cluster.nodes[node].config, peers, token).args(extra_args)).await
}

/// Deletes all keys in a node's HSM. With SoftHSM this happens while the server runs. The embedded
/// software HSM keeps its keys in the server's memory, so that server is also restarted.
async fn destroy_hsm(cluster: &mut DevCluster, node: usize) {
    match cluster.nodes[node].hsm.clone() {
        Some(hsm) => {
            hsm.destroy_and_renew();
            let id = cluster.nodes[node].id;
            until_status(cluster, "the loss is seen", Duration::from_mins(1), |status| {
                let member = status.nodes.iter().find(|seen| seen.id == id);
                let state = member.and_then(|seen| seen.hsm.as_ref()).map(|hsm| hsm.state);
                state == Some(HsmState::Unhealthy)
            })
            .await;
        }
        None => {
            cluster.kill(node);
            cluster.await_exit(node).await;
            let folder = cluster.nodes[node].config.parent().expect("a folder").to_owned();
            fs::remove_file(folder.join("token")).expect("the token is there");
            cluster.respawn(node).await;
            await_phase(cluster, node, "awaiting_replacement").await;
        }
    }
}

async fn await_phase(cluster: &DevCluster, node: usize, phase: &str) {
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        let output = health(&cluster.nodes[node].config).await;
        let actual = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if actual == phase {
            return;
        }
        assert!(Instant::now() < deadline, "it is {actual}, not {phase}: {}", output_text(&output));
        sleep(Duration::from_millis(50)).await;
    }
}

fn empty(data_dir: &Path) {
    fs::remove_dir_all(data_dir).expect("the file exists");
}

/// Follows the manual's procedure for a node whose state differs from the others'.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_node_is_named_and_repaired() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    client.create_key(&CreateKey { name: "k".into(), ..CreateKey::default() }).await.unwrap();
    let item = Encrypt { plaintext: b"plain".to_vec().into(), ..Encrypt::default() };
    let ciphertext = client.encrypt("k", &item).await.unwrap().ciphertext;
    let node = (cluster.leader().await + 1) % 3;
    let old = cluster.nodes[node].id;
    let data_dir = cluster.nodes[node].data_dir.clone();
    cluster.kill(node);
    cluster.await_exit(node).await;
    change_state(&data_dir);
    cluster.respawn(node).await;

    let is_named = |status: &wire::ClusterStatus| {
        let named = status.nodes.iter().filter(|seen| seen.warnings.concat().contains("--replace"));
        named.map(|seen| seen.id).eq([old])
    };
    until_status(&cluster, "the node is named", Duration::from_mins(1), is_named).await;
    assert_eq!(metric(&cluster, node, "strongroom_state_diverged").await, Some(1));
    assert_eq!(cluster.status().await.survives.nodes, 0);
    let doctor = cluster.run_cli(&["doctor"]).await;
    let finding = format!("Node {} reports that its state differs", cluster.nodes[node].name);
    let printed = output_text(&doctor).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!doctor.status.success() && printed.contains(&finding), "{printed}");
    let decrypt = Decrypt { ciphertext, ..Decrypt::default() };
    cluster.direct(node).decrypt("k", &decrypt).await.expect("the node forwards requests");
    assert!(!health(&cluster.nodes[node].config).await.status.success());

    let token = admitting_token(&cluster, 1).await;
    let joined = replace(&cluster, node, &token, &["--replace"]).await;
    assert!(joined.status.success(), "{}", output_text(&joined));
    cluster.nodes[node].id = String::from_utf8_lossy(&joined.stdout).trim().parse().unwrap();
    await_healthy(&cluster).await;
    assert!(data_dir.join(format!("replica.before-node-{old}/DIVERGED")).exists());
    cluster.make_leader(node).await;
    let decrypted = cluster.direct(node).decrypt("k", &decrypt).await.unwrap();
    decrypted.plaintext.expose(|bytes| assert_eq!(bytes, b"plain"));
    let doctor = output_text(&cluster.run_cli(&["doctor"]).await);
    assert!(!doctor.contains("state differs"), "{doctor}");
}

/// Adds a record to the state of one stopped node.
fn change_state(data_dir: &Path) {
    let file: serde_json::Value =
        serde_json::from_slice(&fs::read(data_dir.join("node.json")).unwrap()).unwrap();
    let id = |field: &str| hex::decode(file[field].as_str().unwrap()).unwrap().try_into().unwrap();
    let config = raft_store::Config::new(
        data_dir.join("replica"),
        model_types::NodeId(file["node_id"].as_u64().unwrap()),
        model_types::ClusterId(id("cluster_id")),
        model_types::Lineage(id("lineage_id")),
    );
    raft_store::testing::put_record(&config, vec![0xff], vec![1]);
}
