//! Tests that `restore` erases no key that it is not sure about, and that it says what it did.

use std::fs;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::KeyState;

use super::side_effects::{new_recipient, restore};
use crate::e2e::operations::suspended::write_tombstones;
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{TestCaller, text};
use crate::e2e::support::keys::now_ms;

const WEEK_MS: u64 = 7 * 24 * 3_600_000;

async fn start() -> (DevCluster, String) {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let settings = json!({"min_destruction_after": "0s"});
    TestCaller::root(&cluster).send("PATCH /v1/cluster/settings", settings).await.ok();
    let backup = format!("backup --recipient {} --out backup --force", new_recipient(&cluster));
    (cluster, backup)
}

async fn await_rotation(cluster: &DevCluster) {
    eventually("the rotation", async || {
        cluster.status().await.succession.unwrap().rotated_at.is_some()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inherited_destruction_waits_and_doctor_says_how_to_cancel_it() {
    let (mut cluster, backup) = start().await;
    run_cli(&cluster, "key create orders", 0);
    let root = TestCaller::root(&cluster);
    let ciphertext = root.encrypt("default", "orders").await.ok()["ciphertext"].clone();
    root.send("POST /v1/keys/orders/schedule-destruction", json!({"after": "1h"})).await.ok();
    run_cli(&cluster, &backup, 0);

    let restored_at = now_ms();
    assert!(restore(&mut cluster, "").await.contains("erase nothing until seven days"));
    let key = cluster.client().key("orders").await.unwrap();
    assert!(key.destroy_at.unwrap().0 >= restored_at + WEEK_MS, "{key:?}");
    let pending = async || {
        let findings = cluster.client().findings().await.unwrap().findings;
        findings.into_iter().find(|finding| finding.id == "pending_erasure")
    };
    let finding = pending().await.unwrap();
    assert!(finding.message.contains("The key orders in default"), "{finding:?}");
    await_rotation(&cluster).await;
    for command in finding.fix.split(" &&\n") {
        run_cli(&cluster, command.strip_prefix("strongroom ").unwrap(), 0);
    }
    let is_rotated = async || cluster.client().key("orders").await.unwrap().primary_version == 2;
    eventually("the key is rotated like the others", is_rotated).await;
    assert_eq!(pending().await, None);
    let root = TestCaller::root(&cluster);
    root.send("POST /v1/keys/orders/decrypt", json!({"ciphertext": ciphertext})).await.ok();

    root.send("POST /v1/keys/orders/schedule-destruction", json!({"after": "0s"})).await.ok();
    let is_destroyed =
        async || cluster.client().key("orders").await.unwrap().state == KeyState::Destroyed;
    eventually("a new destruction is not delayed", is_destroyed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_list_serves_two_restores_in_a_row() {
    let (mut cluster, backup) = start().await;
    let root = TestCaller::root(&cluster);
    run_cli(&cluster, "key create orders", 0);
    let machine = root.machine("default", "job").await;
    let binding = root.bind("default", &machine, "officer").await.ok();
    run_cli(&cluster, &backup, 0);
    root.call(&format!("DELETE /v1/bindings/{}", text(&binding["id"]))).await.assert_code("ok");
    run_cli(&cluster, "key rotate orders", 0);
    run_cli(&cluster, "key rotate orders", 0);
    root.send("POST /v1/keys/orders/versions/2/schedule-destruction", json!({"after": "0s"}))
        .await
        .ok();
    let is_destroyed = async || {
        root.call("GET /v1/keys/orders/versions").await.ok().to_string().contains(r#""destroyed""#)
    };
    eventually("the destruction", is_destroyed).await;
    write_tombstones(&cluster, "list");
    let list = cluster.folder().join("list");
    fs::write(&list, fs::read_to_string(&list).unwrap().replace('\n', " \r\n")).unwrap();

    let printed = restore(&mut cluster, "--tombstones list").await;
    assert!(printed.contains(&format!("deleted the binding of {machine}")), "{printed}");
    await_rotation(&cluster).await;
    let root = TestCaller::root(&cluster);
    assert!(!root.call("GET /v1/bindings").await.ok().to_string().contains(&machine));
    let encrypted: Value = root.encrypt("default", "orders").await.ok();
    assert_eq!(encrypted["version"], 2);
    run_cli(&cluster, &backup, 0);

    let printed = restore(&mut cluster, "--tombstones list").await;
    assert!(printed.contains("version 2 of the key default/orders is unchanged"), "{printed}");
    let body = json!({"ciphertext": encrypted["ciphertext"]});
    TestCaller::root(&cluster).send("POST /v1/keys/orders/decrypt", body).await.ok();
}
