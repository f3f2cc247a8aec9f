//! Tests that one API token alone cannot shorten the waiting period before keys are destroyed, and
//! that a node alone cannot add host names to its TLS certificate.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::output_text;
use client::Client;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use wire::{Code, CreateToken, TokenRole};

use crate::e2e::support::flood::connector;
use crate::e2e::support::until_status;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sensitive_settings_need_operator_approval() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    a_shorter_destruction_delay_needs_signatures(&cluster).await;
    a_revoked_token_is_rejected_by_every_node(&cluster).await;
    extra_certificate_names_must_be_allowed(&mut cluster).await;
}

async fn a_shorter_destruction_delay_needs_signatures(cluster: &DevCluster) {
    let key = cluster.operator_key.to_string_lossy();
    let file = cluster.folder().join("change.json").to_string_lossy().into_owned();
    let wait = "--min-destruction-after";
    for (options, code, expected) in [
        (&[wait, "2h"][..], 0, "true"),
        (&["--development", "false"], 0, "2h"),
        (&[wait, "0s"], 2, "need the signatures of 1 of the operators"),
        (&["--development", "true"], 2, "need the signatures"),
        (&[wait, "3h"], 0, "3h"),
        (&[wait, "1h", "--operator-key", &key, "--change", &file], 0, "1h"),
        (&[wait, "0s", "--operator-key", &key, "--change", &file], 1, "for another change"),
        (&["--operator-key", &key, "--change", &file], 1, "nothing is signed"),
        (&[wait, "5m", "--operator-key", &key], 0, "5m"),
    ] {
        let output = cluster.run_cli(&[&["cluster", "settings"], options].concat()).await;
        let printed = output_text(&output);
        assert!(
            output.status.code() == Some(code) && printed.contains(expected),
            "{options:?}: {printed}"
        );
    }
}

/// Checks that every node rejects a revoked token, even on connections that have already used it.
async fn a_revoked_token_is_rejected_by_every_node(cluster: &DevCluster) {
    let new = CreateToken {
        name: "brief".into(),
        roles: vec![TokenRole::Auditor],
        ..CreateToken::default()
    };
    let created = cluster.client().create_token(&new).await.unwrap();
    let client = Client::builder(cluster.nodes.iter().map(|node| node.address.clone()));
    let client = client.ca_file(&cluster.ca).unwrap().token(created.token);
    let client = client.build().unwrap();
    for node in 0..3 {
        client.pinned(node).settings().await.expect("the request succeeds");
    }
    assert!(cluster.run_cli(&["token", "revoke", "brief"]).await.status.success());
    for node in 0..3 {
        assert_eq!(
            client.pinned(node).settings().await.unwrap_err().code(),
            Some(Code::Unauthenticated)
        );
    }
}

/// A node gets a certificate for its own address, but an extra name, such as a load balancer's,
/// must first be allowed in the cluster settings.
async fn extra_certificate_names_must_be_allowed(cluster: &mut DevCluster) {
    cluster.make_leader(0).await;
    cluster.terminate(2);
    cluster.await_exit(2).await;
    let node = &mut cluster.nodes[2];
    let moved = node.address.replace("127.0.0.1", "127.0.0.3");
    let config = fs::read_to_string(&node.config).unwrap().replace(&node.address, &moved);
    fs::write(&node.config, config.replace("[api]\n", "[api]\nnames = ['KMS.test']\n")).unwrap();
    node.address = moved;
    cluster.restart(2).await;
    until_status(cluster, "it says what its certificate lacks", WAIT_TIMEOUT, |status| {
        status.nodes[2].warnings.iter().any(|line| line.contains("lacks kms.test:"))
    })
    .await;
    let tls = connector(&cluster.ca, b"http/1.1");
    let is_certified = async || {
        let stream = TcpStream::connect(&cluster.nodes[2].address).await.unwrap();
        tls.connect("kms.test".try_into().unwrap(), stream).await.is_ok()
    };
    assert!(!is_certified().await);
    let allowed = cluster.run_cli(&["cluster", "settings", "--allow-name", "kms.TEST"]).await;
    assert!(allowed.status.success(), "{}", output_text(&allowed));
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !is_certified().await {
        assert!(Instant::now() < deadline, "the certificate still lacks the name");
        sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(cluster.status().await.nodes[2].warnings, [""; 0]);
}
