//! Tests that joining a cluster needs both a valid join token and an operator's signature.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::history::Outcome;
use chaos_tests::joining_node::{JoiningNode, NodeFiles, health, output_text};
use chaos_tests::random::Random;
use chaos_tests::terminal::run_with_input;
use chaos_tests::workload::{Load, LoadSize};
use client::{Client, Request};
use crypto::sign::OperatorKey;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use wire::NodeId;

use crate::e2e::support::{check_history, clients, figure, size, until, until_status};

const INVALID_TOKEN_MESSAGE: &str =
    "the join token is unknown, expired, used up or not for this node";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_under_load_and_lead() {
    let seed = Random::seed();
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let load_size = LoadSize { keys: 20, values: size("CHAOS_VALUES", 100) };
    let mut load = Load::values(&cluster, clients(4), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(5), || acknowledged.size().1 >= 20).await;

    let mut elapsed = Vec::new();
    for name in ["n4", "n5"] {
        let new_node = cluster.start_joining_node(name).await;
        let start = Instant::now();
        let id = admit(&cluster, &new_node).await;
        new_node.add_to_cluster(&mut cluster, id);
        await_healthy(&cluster).await;
        elapsed.push(format!("{name}: {} ms", start.elapsed().as_millis()));
    }
    until("encrypts succeed", Duration::from_mins(5), || acknowledged.size().1 >= load_size.values)
        .await;
    let values = acknowledged.values();
    let caller = load.caller(&cluster, 1000);
    for node in [3, 4] {
        cluster.make_leader(node).await;
        for value in &values {
            let decrypted = caller.decrypt(node, value).await;
            assert!(matches!(decrypted, Outcome::Ok(_)), "node {node} leads: {decrypted:?}");
        }
    }
    load.stop().await;
    figure(
        "nodes joined under load, until they vote and the keys are under a KEK of theirs",
        elapsed.join(", "),
    );
    figure("values decrypted by each newcomer as leader", values.len());
    check_history("join", seed, &load.recorder.history());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_join_token_is_rejected() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let new_node = cluster.start_joining_node("n2").await;
    let other = cluster.start_joining_node("n3").await;
    let valid = join_token(&cluster, &["--name", "n2"]).await;
    let others = join_token(&cluster, &["--name", "n9"]).await;
    let expired = join_token(&cluster, &["--name", "n2", "--ttl", "1s"]).await;
    let forged = {
        // Corrupt the token's secret, which is its third dot-separated part.
        let mut parts: Vec<_> = valid.split('.').collect();
        let secret: String = parts[2].chars().rev().collect();
        parts[2] = &secret;
        parts.join(".")
    };
    sleep(Duration::from_secs(2)).await;
    for (description, token, message) in [
        ("expired", &*expired, INVALID_TOKEN_MESSAGE),
        ("for another name", &others, INVALID_TOKEN_MESSAGE),
        ("with another secret", &forged, INVALID_TOKEN_MESSAGE),
        ("not a token", "sesame", "the join token is malformed"),
    ] {
        assert_join_rejected(&cluster, &new_node, description, token, message).await;
        assert!(cluster.client().joins().await.expect("the joins").is_empty(), "{description}");
    }

    // Once one node has presented a single-use token, a second node is rejected without affecting
    // the first.
    let once = join_token(&cluster, &["--name-pattern", "n*", "--uses", "1"]).await;
    let second_join = async {
        while cluster.client().joins().await.expect("the joins").is_empty() {
            sleep(Duration::from_millis(50)).await;
        }
        assert_join_rejected(&cluster, &other, "used up", &once, INVALID_TOKEN_MESSAGE).await;
        let joins = cluster.client().joins().await.expect("the joins");
        assert_eq!(joins.iter().map(|join| &*join.name).collect::<Vec<_>>(), ["n2"]);
        approve(&cluster, "n2").await;
    };
    let (joined, ()) = tokio::join!(new_node.join(&cluster, &once), second_join);
    assert!(joined.status.success(), "{}", output_text(&joined));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_joins_and_an_unreachable_node_is_reported() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let learner = cluster.start_joining_node("n2").await;
    let token = join_token(&cluster, &["--name", "n2", "--role", "learner"]).await;
    let (joined, ()) = tokio::join!(learner.join(&cluster, &token), approve(&cluster, "n2"));
    assert!(
        joined.status.success() && output_text(&joined).contains("has caught up"),
        "{}",
        output_text(&joined)
    );
    assert_eq!(learner.phase().await, "serving");
    assert!(health(&learner.files.config).await.status.success());
    let learner_status = cluster.status().await.nodes.remove(1);
    assert_eq!(
        (learner_status.role, learner_status.phase),
        (Some(wire::Role::Learner), Some(wire::Phase::Serving))
    );
    let builder = Client::builder([learner.files.listen_addresses[0].to_string()]);
    let anonymous = builder.ca_file(&cluster.ca).unwrap().build().unwrap().pinned(0);
    let settled = anonymous.send(Request::get("/v1/sys/settled")).await.unwrap();
    assert!(settled.status.is_success(), "a rollout stops at the learner: {}", settled.status);

    // This node advertises a peer address on which nothing listens.
    let node_files = NodeFiles::create(&cluster.folder().join("data/n3"), "n3", Hsm::Embedded);
    let config = fs::read_to_string(&node_files.config).unwrap();
    fs::write(
        &node_files.config,
        config.replace("[peers]\n", "[peers]\nadvertise = '127.0.0.1:1'\n"),
    )
    .unwrap();
    let lost = node_files.serve().await;
    let token = join_token(&cluster, &["--name", "n3"]).await;
    let both_report = async {
        approve(&cluster, "n3").await;
        until_status(&cluster, "the cluster says why", Duration::from_secs(10), |status| {
            status.nodes[2]
                .no_answer
                .as_ref()
                .is_some_and(|message| message.contains("127.0.0.1:1"))
        })
        .await;
        while !output_text(&health(&lost.files.config).await)
            .contains("no member has reached this node")
        {
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = both_report => {}
        ended = lost.join(&cluster, &token) => panic!("{}", output_text(&ended)),
    }
}

/// Asserts that `join` fails with the message `message`, and changes neither the node nor the cluster's
/// membership.
async fn assert_join_rejected(
    cluster: &DevCluster,
    new_node: &JoiningNode,
    description: &str,
    token: &str,
    message: &str,
) {
    let members = cluster.status().await.nodes.len();
    let output = new_node.join(cluster, token).await;
    assert!(!output.status.success(), "{description}: it joined");
    assert!(output_text(&output).contains(message), "{description}: {}", output_text(&output));
    assert_eq!(new_node.phase().await, "uninitialised", "{description}");
    let data_dir = &new_node.files.data_dir;
    assert!(
        !data_dir.join("node.json").exists() && !data_dir.join("replica").exists(),
        "{description}"
    );
    assert_eq!(cluster.status().await.nodes.len(), members, "{description}");
}

/// Joins a node through the full operator workflow, including rejected approvals with a wrong key
/// and a wrong fingerprint.
pub(crate) async fn admit(cluster: &DevCluster, new_node: &JoiningNode) -> NodeId {
    let name = new_node.files.name.clone();
    let token = join_token(cluster, &["--name", &name]).await;
    let (joined, ()) = tokio::join!(new_node.join(cluster, &token), approve(cluster, &name));
    assert!(joined.status.success(), "{}", output_text(&joined));
    String::from_utf8_lossy(&joined.stdout).trim().parse().expect("a node id")
}

pub(crate) async fn join_token(cluster: &DevCluster, arguments: &[&str]) -> String {
    let created =
        cluster.run_cli(&[&["cluster", "join-token", "-o", "json"], arguments].concat()).await;
    assert!(created.status.success(), "{}", output_text(&created));
    let created: serde_json::Value = serde_json::from_slice(&created.stdout).expect("JSON");
    created["token"].as_str().expect("the token's text").to_owned()
}

pub(crate) async fn approve(cluster: &DevCluster, name: &str) {
    let join = loop {
        let joins = cluster.client().joins().await.expect("the joins");
        if let Some(join) = joins.into_iter().find(|join| join.name == name) {
            break join;
        }
        sleep(Duration::from_millis(50)).await;
    };
    let foreign = cluster.folder().join("foreign.pem");
    let key = OperatorKey::generate().expect("randomness");
    fs::write(&foreign, key.to_pem().as_bytes()).expect("written");
    let foreign = foreign.to_string_lossy();
    let own = cluster.operator_key.to_string_lossy();
    let approve = async |key: &str, fingerprint: &str| {
        let arguments =
            ["cluster", "approve", name, "--operator-key", key, "--fingerprint", fingerprint];
        cluster.run_cli(&arguments).await
    };
    let other_fingerprint: String = join.fingerprint.chars().rev().collect();
    for (key, fingerprint, message) in [
        (&*foreign, &*join.fingerprint, "cryptographic_failure: 0 of the operators signed"),
        (&*own, &*other_fingerprint, "nothing is signed"),
    ] {
        let rejected = approve(key, fingerprint).await;
        assert!(!rejected.status.success(), "{message}: it is approved");
        assert!(output_text(&rejected).contains(message), "{message}: {}", output_text(&rejected));
        let nodes = cluster.status().await.nodes;
        assert!(nodes.iter().all(|node| node.name != name), "{message}: {nodes:?}");
    }
    // To approve a join interactively, the operator must type the new node's fingerprint up to its
    // first hyphen.
    let (first, _) = join.fingerprint.split_once('-').expect("groups");
    let approve_with_input = async |script: &str| {
        let arguments = ["cluster", "approve", name, "--operator-key", &*own];
        let command = cluster.cli_command(&arguments).into_std();
        let script = script.to_owned();
        spawn_blocking(move || run_with_input(command, &script)).await.expect("the process exits")
    };
    let (status, output) = approve_with_input("yes").await;
    assert!(!status.success() && output.contains("not confirmed"), "{output}");
    let (status, output) = approve_with_input(first).await;
    assert!(status.success(), "{output}");
    assert_eq!(output.matches(&join.fingerprint).count(), 1, "{output}");
}

/// Waits until every node is a voter with the current KEK in its HSM, and all keys are wrapped
/// under that KEK.
pub(crate) async fn await_healthy(cluster: &DevCluster) {
    let tolerated = (cluster.nodes.len() - 1) / 2;
    until_status(cluster, "the cluster is healthy", Duration::from_mins(2), |status| {
        usize::try_from(status.survives.nodes).is_ok_and(|nodes| nodes == tolerated)
            && usize::try_from(status.kek.copies).is_ok_and(|copies| copies == cluster.nodes.len())
            && status.kek.rewrapped == status.kek.total
    })
    .await;
}
