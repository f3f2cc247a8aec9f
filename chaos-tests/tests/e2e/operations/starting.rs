//! Tests that a starting node rejects clients at once, on every protocol's port.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, Node, reserve_address};
use chaos_tests::joining_node::{NodeFiles, output_text};
use client::{Client, Error, Request};
use http::StatusCode;
use tokio::time::Instant;
use wire::{Code, CreateKey, Phase};

use crate::e2e::support::until;

const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a node that has started keeps a request while it has no leader.
const LEADER_WAIT: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarting_member_rejects_clients_until_it_has_caught_up() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    while_opening_its_state(&mut cluster).await;
    while_looking_for_the_leader(&mut cluster).await;

    cluster.restart(1).await;
    cluster.await_serving(0).await;
    for address in client_addresses(&cluster.nodes[0]) {
        await_listening(&address).await;
    }
    cluster
        .client()
        .create_key(&key_named("rejected"))
        .await
        .expect("the rejections had no effect");
}

async fn while_opening_its_state(cluster: &mut DevCluster) {
    cluster.kill(0);
    cluster.await_exit(0).await;
    // Reading from a named pipe blocks, like a very slow disk.
    let node_file = cluster.nodes[0].data_dir.join("node.json");
    let saved = cluster.folder().join("saved.json");
    fs::rename(&node_file, &saved).unwrap();
    assert!(Command::new("mkfifo").arg(&node_file).status().unwrap().success());
    cluster.respawn(0).await;
    await_listening(&cluster.nodes[0].admin_address).await;

    for address in client_addresses(&cluster.nodes[0]) {
        assert_reserved(&address);
    }
    let key = key_named("orders");
    cluster.client().starting_at(0).create_key(&key).await.expect("a write fails over");

    cluster.kill(0);
    cluster.await_exit(0).await;
    fs::rename(saved, node_file).unwrap();
}

async fn while_looking_for_the_leader(cluster: &mut DevCluster) {
    for node in [1, 2] {
        cluster.kill(node);
        cluster.await_exit(node).await;
    }
    cluster.respawn(0).await;
    // The admin port opens after all other ports have been checked for conflicts.
    await_listening(&cluster.nodes[0].admin_address).await;
    let [api, vault, aws, kmip] = client_addresses(&cluster.nodes[0]);
    for address in [api, vault, aws] {
        await_listening(&address).await;
    }
    assert_reserved(&kmip);

    let node = cluster.direct(0);
    assert_eq!(node.health().await.unwrap().phase, Phase::Recovering);
    assert_eq!(node.send(Request::get("/v1/sys/live")).await.unwrap().status, StatusCode::OK);
    // A node that waited for a leader could never respond sooner, however fast the machine is.
    let mut shortest = Duration::MAX;
    for _ in 0..10 {
        let started_at = Instant::now();
        let error = node.create_key(&key_named("rejected")).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::NoLeader), "{error}");
        shortest = shortest.min(started_at.elapsed());
    }
    assert!(shortest < LEADER_WAIT, "every request waited for a leader");
    let read = cluster.vault(0).send(Request::get("/v1/transit/keys/orders")).await.unwrap();
    assert_eq!(read.status, StatusCode::SERVICE_UNAVAILABLE);
    let status = output_text(&cluster.run_cli(&["status"]).await);
    assert!(status.contains("no quorum: no answer from n"), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_cluster_rejects_clients() {
    let folder = tempfile::tempdir().unwrap();
    let files = NodeFiles::create(folder.path(), "kms-1", Hsm::Embedded);
    let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| folder.path().join(name));
    fs::write(&certificate, tls.cert.pem()).unwrap();
    fs::write(&key, tls.signing_key.serialize_pem()).unwrap();
    let [aws, kmip, vault] = [(); 3].map(|()| reserve_address().to_string());
    let config = format!(
        "{}[aws]\nlisten = '{aws}'\n[kmip]\nlisten = '{kmip}'\n[vault]\nlisten = '{vault}'\n\
         kv_mount = 'secret'\n[tls]\ncertificate = '{}'\nkey = '{}'\n",
        fs::read_to_string(&files.config).unwrap(),
        certificate.display(),
        key.display()
    );
    fs::write(&files.config, config).unwrap();
    let api = files.listen_addresses[0].to_string();
    let _node = files.serve().await;
    await_listening(&api).await;

    assert_reserved(&aws);
    assert_reserved(&kmip);
    let [api, vault] = [api, vault].map(|address| {
        Client::builder([address]).ca_file(&certificate).unwrap().build().unwrap().pinned(0)
    });
    assert_eq!(api.health().await.unwrap().name.as_deref(), Some("kms-1"));
    for (client, path, status) in [
        (&api, "/v1/sys/live", 200),
        (&api, "/v1/sys/settled", 200),
        (&api, "/v1/keys", 503),
        (&vault, "/v1/transit/keys/orders", 503),
    ] {
        assert_eq!(client.send(Request::get(path)).await.unwrap().status, status, "{path}");
    }
    // MariaDB aborts if its request for a key gets an error response.
    let read = vault.send(Request::get("/v1/secret/data/1")).await;
    assert!(matches!(read, Err(Error::Unreachable { .. })), "{read:?}");
}

fn key_named(name: &str) -> CreateKey {
    CreateKey { name: name.into(), ..CreateKey::default() }
}

/// The addresses of the native API, Vault's API, the AWS KMS API and KMIP.
fn client_addresses(node: &Node) -> [String; 4] {
    [
        Some(&node.address),
        node.vault_address.as_ref(),
        node.aws_endpoint.as_ref(),
        node.kmip_address.as_ref(),
    ]
    .map(|address| address.unwrap().trim_start_matches("https://").to_owned())
}

async fn await_listening(address: &str) {
    until(address, WAIT_TIMEOUT, || TcpStream::connect(address).is_ok()).await;
}

fn assert_reserved(address: &str) {
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(TcpListener::bind(address).unwrap_err().kind(), ErrorKind::AddrInUse);
}
