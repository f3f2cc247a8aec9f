//! Tests how restoring a backup affects keys and the audit log, and what the `restore` command
//! prints about that.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use crypto::sign::OperatorKey;
use crypto::signed::{SignedStatement, TOMBSTONES};
use serde_json::{Value, json};
use wire::KeyState;

use super::exposed_keys::{assert_only_the_data_key_is_rotated, create_keys};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::until_status;

pub(crate) fn new_recipient(cluster: &DevCluster) -> String {
    run_cli(cluster, "backup keygen --out identity", 0).lines().next().unwrap().to_owned()
}

/// Replaces the only node with one restored from the file `backup`, and returns the command's output.
pub(crate) async fn restore(cluster: &mut DevCluster, options: &str) -> String {
    cluster.kill(0);
    cluster.await_exit(0).await;
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let config = cluster.nodes[0].config.display();
    let key = cluster.operator_key.display();
    let command = format!(
        "restore --config {config} --from backup --identity identity --operator-key {key} {options}"
    );
    let output = run_cli(cluster, command.trim_end(), 0);
    let response: Value =
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    cluster.token = response["token"].as_str().unwrap().into();
    cluster.restart(0).await;
    output
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_pinned_keys_and_later_compromises() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    create_keys(&cluster);
    run_cli(&cluster, "key create leaked", 0);
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    run_cli(&cluster, "key compromise leaked --reason laptop", 0);
    let leaked = cluster.client().key("leaked").await.unwrap();
    let operator = cluster.operator_key.clone();
    run_cli(
        &cluster,
        &format!("backup tombstones --operator-key {} --out v2", operator.display()),
        0,
    );

    let list = cluster.client().tombstones().await.unwrap();
    let version_1 = json!({
        "index": list.index, "cluster_id": list.cluster_id, "lineage_id": list.lineage_id,
        "tombstones": [{"key_id": leaked.id, "state": "disabled"}],
    });
    let mut signed = SignedStatement::new(TOMBSTONES, version_1.to_string().into_bytes());
    signed.sign(&OperatorKey::from_pem(&fs::read_to_string(operator).unwrap()).unwrap());
    fs::write(cluster.folder().join("v1"), signed.to_text()).unwrap();
    assert!(restore(&mut cluster, "--tombstones v1").await.contains("mark them again"));
    assert_eq!(cluster.client().key("leaked").await.unwrap().state, KeyState::Disabled);

    assert!(!restore(&mut cluster, "--tombstones v2").await.contains("mark them again"));
    let restored = cluster.client().key("leaked").await.unwrap();
    assert_eq!((restored.state, restored.compromised), (KeyState::Compromised, leaked.compromised));
    assert!(run_cli(&cluster, "key enable leaked", 2).contains("compromised"));
    until_status(&cluster, "the rotation ends", Duration::from_mins(1), |status| {
        status.succession.as_ref().is_some_and(|it| it.rotated_at.is_some())
    })
    .await;
    assert_only_the_data_key_is_rotated(&cluster).await;
    assert_eq!(cluster.status().await.exposed_keys, []);
}
