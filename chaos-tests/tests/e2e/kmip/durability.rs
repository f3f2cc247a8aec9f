//! KMIP objects keep their material through backups, and it is never stored in plaintext.

use std::fs;
use std::time::Duration;

use chaos_tests::kmip::reason::NOT_AUTHENTICATED;
use chaos_tests::kmip::requests::{attribute, get, locate, name, register, register_aes_256};
use serde_json::json;
use ttlv::enums::object_type;
use ttlv::{Value, tag};
use wire::Minting;

use super::TestClient;
use crate::e2e::operations::restore::side_effects::{new_recipient, restore};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, one_node};
use crate::e2e::support::until_status;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn get_returns_the_same_bytes_after_a_restore() {
    let mut cluster = one_node(Minting::Open).await;
    let mut client = TestClient::new(&cluster, 0).await;
    let secret = b"the password of a database ".repeat(113);
    let opaque = tag::OPAQUE_OBJECT
        .structure([tag::OPAQUE_DATA_TYPE.enumeration(1), tag::OPAQUE_DATA_VALUE.bytes(&secret)]);
    let ids = [
        client.create_active([name("disk 1")]).await,
        client.id(register_aes_256(&secret[..32], [])).await,
        client.id(register(object_type::OPAQUE_OBJECT, opaque, [])).await,
    ];
    let mut before = Vec::new();
    for id in &ids {
        before.push(client.ok(get(Some(id))).await);
    }
    let mut search = std::process::Command::new("grep");
    search.args([
        "--recursive",
        "--devices=skip",
        "--files-with-matches",
        "password of a database",
    ]);
    assert_eq!(
        search.arg(cluster.folder()).status().unwrap().code(),
        Some(1),
        "plaintext is stored"
    );

    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    restore(&mut cluster, "").await;
    until_status(&cluster, "the rotation ends", Duration::from_mins(1), |status| {
        status.succession.as_ref().is_some_and(|it| it.rotated_at.is_some())
    })
    .await;

    // A restore revokes all credentials, and the principal needs a new certificate.
    let mut registered = client.registered.clone();
    registered["ca"] = fs::read_to_string(&cluster.ca).unwrap().into();
    let mut old = TestClient::connect(&cluster, 0, registered).await;
    assert_eq!(old.reason(get(Some(&ids[0]))).await, NOT_AUTHENTICATED);
    let mut client =
        TestClient::with(&cluster, 0, json!({"name": "db", "principal": client.principal()})).await;
    assert_eq!(client.id(locate([name("disk 1")])).await, ids[0]);
    for (id, expected) in ids.iter().zip(before) {
        assert_eq!(client.ok(get(Some(id))).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_backup_carries_the_attributes_to_another_cluster() {
    let source = one_node(Minting::Open).await;
    let target = one_node(Minting::Open).await;
    let from = TestCaller::root(&source);
    let to = TestCaller::root(&target);
    source.permit_export(&source.token).await;
    let rack = attribute("x-rack", Value::Integer(7));
    let id = TestClient::new(&source, 0).await.create_active([name("disk"), rack.clone()]).await;
    run_cli(&source, "key attributes disk --set x-site=north", 0);
    let recipient = to.call("GET /v1/backup-recipient").await.ok();
    to.send("POST /v1/keys/restore", from.send("POST /v1/keys/disk/backup", recipient).await.ok())
        .await
        .ok();
    let site = attribute("x-site", Value::Text("north".into()));
    assert_eq!(TestClient::new(&target, 0).await.id(locate([rack, site])).await, id);
}
