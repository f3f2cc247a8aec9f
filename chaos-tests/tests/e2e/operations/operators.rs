//! Tests operator workflows: replacing the operator set, admitting a node with two of three
//! signatures, and rotating the CA.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::output_text;
use client::Client;
use tokio::time::{Instant, sleep};

use crate::e2e::operations::join::join_token;
use crate::e2e::support::figure;

/// Runs a `strongroom` command that must succeed, and returns its stdout.
async fn cli_stdout(cluster: &DevCluster, arguments: &[&str]) -> String {
    let output = cluster.run_cli(arguments).await;
    assert!(output.status.success(), "{arguments:?}: {}", output_text(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn approve<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&["cluster", "approve", "n2", "--yes"][..], more].concat()
}

async fn assert_fails(cluster: &DevCluster, arguments: &[&str], expected: &str) {
    let output = cluster.run_cli(arguments).await;
    assert!(
        !output.status.success() && output_text(&output).contains(expected),
        "{}",
        output_text(&output)
    );
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_hand_over_and_two_of_three_admit() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let at = |name: &str| text(&cluster.folder().join(name));
    let old = text(&cluster.operator_key);
    let keys = ["alice", "bob", "carol"].map(&at);
    let change = at("change.json");
    let mut prepare: Vec<String> =
        ["cluster", "operators", "prepare", "--threshold", "2", "--out", &change]
            .map(str::to_owned)
            .to_vec();
    for key in &keys {
        let public =
            cli_stdout(&cluster, &["cluster", "operators", "public", "--operator-key", key]).await;
        prepare.extend(["--operator".to_owned(), public]);
    }
    let prepare: Vec<&str> = prepare.iter().map(String::as_str).collect();
    cli_stdout(&cluster, &prepare).await;
    let rotate = ["cluster", "operators", "rotate", "--change", &change];
    // Replacing the operators fails until the old operator and every new one have signed.
    for key in keys.iter().chain([&old]) {
        assert_fails(&cluster, &rotate, "").await;
        let sign = ["cluster", "operators", "sign", "--change", &change, "--yes"];
        cli_stdout(&cluster, &[&sign[..], &["--operator-key", key]].concat()).await;
    }
    cli_stdout(&cluster, &rotate).await;
    let output = cli_stdout(&cluster, &["cluster", "operators", "show"]).await;
    assert!(output.contains("2 of 3"), "{output}");

    let new_node = cluster.start_joining_node("n2").await;
    let token = join_token(&cluster, &["--name", "n2"]).await;
    let approving = async {
        while cluster.client().joins().await.expect("the joins").is_empty() {
            sleep(Duration::from_millis(50)).await;
        }
        assert_fails(&cluster, &approve(&["--operator-key", &old]), "").await;
        assert_fails(&cluster, &approve(&["--operator-key", &keys[0]]), "").await;
        let signature = at("n2.alice");
        cli_stdout(&cluster, &approve(&["--operator-key", &keys[0], "--out", &signature])).await;
        assert_eq!(cluster.status().await.nodes.len(), 1, "one signature must not admit a node");
        cli_stdout(&cluster, &approve(&["--operator-key", &keys[2], "--signature", &signature]))
            .await;
    };
    let (joined, ()) = tokio::join!(new_node.join(&cluster, &token), approving);
    assert!(joined.status.success(), "{}", output_text(&joined));
    let query = [("action", Some("approve_join".into())), ("outcome", Some("done".into()))];
    let record = cluster.client().audit_entries(&query).await.unwrap().entries.remove(0);
    assert_eq!(record.details["signer_keys"].split(',').count(), 2);
    figure("operators who signed", 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_rotation_does_not_affect_clients_with_the_bundle() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let trusting = |ca: &str| -> Client {
        let node = &cluster.nodes[0];
        Client::builder([node.address.clone()])
            .ca_pem(ca.to_owned())
            .token(cluster.token.clone())
            .attempt_timeout(Duration::from_secs(5))
            .deadline(Duration::from_secs(5))
            .build()
            .expect("the address is valid")
    };
    let old = fs::read_to_string(&cluster.ca).expect("the CA file is readable");
    cli_stdout(&cluster, &["cluster", "rotate-ca", "--after", "3s"]).await;
    let bundle = cli_stdout(&cluster, &["cluster", "ca"]).await;
    assert!(bundle.starts_with(old.trim()), "the one that issues comes first");
    let new = bundle[old.trim().len()..].trim().to_owned();
    assert!(new.starts_with("-----BEGIN CERTIFICATE-----"), "{bundle}");

    // Use a new connection for each call, because the TLS handshake is what is being tested.
    let deadline = Instant::now() + Duration::from_mins(1);
    let mut calls = 0;
    while trusting(&new).with_deadline(Duration::from_secs(1)).cluster().await.is_err() {
        for _ in 0..5 {
            trusting(&bundle).cluster().await.expect("a client with both CAs is unaffected");
            calls += 1;
        }
        assert!(Instant::now() < deadline, "the new CA issues nothing");
    }
    for _ in 0..5 {
        trusting(&bundle).cluster().await.expect("a client with both CAs is unaffected");
        calls += 1;
    }
    let only_old = trusting(&old).with_deadline(Duration::from_secs(1)).cluster().await;
    assert!(only_old.is_err(), "a caller without the new CA does not get through");
    fs::write(&cluster.ca, &bundle).expect("written");
    cli_stdout(&cluster, &["cluster", "rotate-ca", "--finish"]).await;
    assert_eq!(cli_stdout(&cluster, &["cluster", "ca"]).await, new);
    figure("calls with the bundle, each with its own handshake, none failed", calls);
}
