//! Tests that joining a cluster needs both a valid join token and an operator's signature.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::history::Outcome;
use chaos_tests::joining_node::{JoiningNode, NodeFiles, health, output_text};
use chaos_tests::random::Random;
use chaos_tests::terminal::run_with_input;
use chaos_tests::workload::{Load, LoadSize};
use crypto::sign::OperatorKey;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use wire::NodeId;

use crate::e2e::support::{check_history, clients, figure, size, until, until_status};

const REFUSED: &str = "the join token is unknown, expired, used up or not for this node";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_under_load_and_lead() {
    let seed = Random::seed();
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let amount = LoadSize { keys: 20, values: size("CHAOS_VALUES", 100) };
    let mut load = Load::values(&cluster, clients(4), amount, seed);
    let ledger = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(5), || ledger.size().1 >= 20).await;

    let mut took = Vec::new();
    for name in ["n4", "n5"] {
        let newcomer = cluster.start_joining_node(name).await;
        let start = Instant::now();
        let id = admit(&cluster, &newcomer).await;
        newcomer.add_to_cluster(&mut cluster, id);
        await_healthy(&cluster).await;
        took.push(format!("{name}: {} ms", start.elapsed().as_millis()));
    }
    until("encrypts succeed", Duration::from_mins(5), || ledger.size().1 >= amount.values).await;
    let values = ledger.values();
    let caller = load.caller(&cluster, 1000);
    for node in [3, 4] {
        cluster.make_leader(node).await;
        for value in &values {
            let opened = caller.decrypt(node, value).await;
            assert!(matches!(opened, Outcome::Ok(_)), "node {node} leads: {opened:?}");
        }
    }
    load.stop().await;
    figure(
        "nodes joined under load, until they vote and the keys are under a KEK of theirs",
        took.join(", "),
    );
    figure("values decrypted by each newcomer as leader", values.len());
    check_history("join", seed, &load.recorder.history());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_join_token_is_rejected() {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await;
    let (newcomer, other) =
        (cluster.start_joining_node("n2").await, cluster.start_joining_node("n3").await);
    let fitting = join_token(&cluster, &["--name", "n2"]).await;
    let others = join_token(&cluster, &["--name", "n9"]).await;
    let expired = join_token(&cluster, &["--name", "n2", "--ttl", "1s"]).await;
    let forged = {
        // Corrupt the token's secret, which is its third dot-separated part.
        let mut parts: Vec<_> = fitting.split('.').collect();
        let secret: String = parts[2].chars().rev().collect();
        parts[2] = &secret;
        parts.join(".")
    };
    sleep(Duration::from_secs(2)).await;
    for (says, token, why) in [
        ("expired", &*expired, REFUSED),
        ("for another name", &others, REFUSED),
        ("with another secret", &forged, REFUSED),
        ("not a token", "sesame", "the join token is malformed"),
    ] {
        assert_join_rejected(&cluster, &newcomer, says, token, why).await;
        assert!(cluster.client().joins().await.expect("the joins").is_empty(), "{says}");
    }

    // Once one node has presented a single-use token, a second node is rejected without affecting
    // the first.
    let once = join_token(&cluster, &["--name-pattern", "n*", "--uses", "1"]).await;
    let asking = async {
        while cluster.client().joins().await.expect("the joins").is_empty() {
            sleep(Duration::from_millis(50)).await;
        }
        assert_join_rejected(&cluster, &other, "used up", &once, REFUSED).await;
        let joins = cluster.client().joins().await.expect("the joins");
        assert_eq!(joins.iter().map(|join| &*join.name).collect::<Vec<_>>(), ["n2"]);
        approve(&cluster, "n2").await;
    };
    let (joined, ()) = tokio::join!(newcomer.join(&cluster, &once), asking);
    assert!(joined.status.success(), "{}", output_text(&joined));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_is_done_when_it_has_caught_up_and_an_unreached_node_says_so() {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await;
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
    let shown = cluster.status().await.nodes.remove(1);
    assert_eq!((shown.role, shown.phase), (Some(wire::Role::Learner), Some(wire::Phase::Serving)));
    let settled = format!("https://{}/v1/sys/settled", learner.files.listens[0]);
    let mut curl = tokio::process::Command::new("curl");
    let settled =
        chaos_tests::joining_node::run(curl.args(["-fsSk", "--noproxy", "*", &settled])).await;
    assert!(settled.status.success(), "a rollout stops at the learner: {}", output_text(&settled));

    // This node advertises a peer address on which nothing listens.
    let home = NodeFiles::create(&cluster.folder().join("data/n3"), "n3", Hsm::Embedded);
    let config = fs::read_to_string(&home.config).unwrap();
    fs::write(&home.config, config.replace("[peers]\n", "[peers]\nadvertise = '127.0.0.1:1'\n"))
        .unwrap();
    let lost = home.serve().await;
    let token = join_token(&cluster, &["--name", "n3"]).await;
    let both_say_why = async {
        approve(&cluster, "n3").await;
        until_status(&cluster, "the cluster says why", Duration::from_secs(10), |status| {
            status.nodes[2].no_answer.as_ref().is_some_and(|why| why.contains("127.0.0.1:1"))
        })
        .await;
        while !output_text(&health(&lost.files.config).await)
            .contains("no member has reached this node")
        {
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = both_say_why => {}
        ended = lost.join(&cluster, &token) => panic!("{}", output_text(&ended)),
    }
}

/// Asserts that `join` fails with the message `why`, and changes neither the node nor the cluster's
/// membership.
async fn assert_join_rejected(
    cluster: &DevCluster,
    newcomer: &JoiningNode,
    says: &str,
    token: &str,
    why: &str,
) {
    let members = cluster.status().await.nodes.len();
    let output = newcomer.join(cluster, token).await;
    assert!(!output.status.success(), "{says}: it joined");
    assert!(output_text(&output).contains(why), "{says}: {}", output_text(&output));
    assert_eq!(newcomer.phase().await, "uninitialised", "{says}");
    let data_dir = &newcomer.files.data_dir;
    assert!(!data_dir.join("node.json").exists() && !data_dir.join("replica").exists(), "{says}");
    assert_eq!(cluster.status().await.nodes.len(), members, "{says}");
}

/// Joins a node through the full operator workflow, including rejected approvals with a wrong key
/// and a wrong fingerprint.
pub(crate) async fn admit(cluster: &DevCluster, newcomer: &JoiningNode) -> NodeId {
    let name = newcomer.files.name.clone();
    let token = join_token(cluster, &["--name", &name]).await;
    let (joined, ()) = tokio::join!(newcomer.join(cluster, &token), approve(cluster, &name));
    assert!(joined.status.success(), "{}", output_text(&joined));
    String::from_utf8_lossy(&joined.stdout).trim().parse().expect("a node id")
}

pub(crate) async fn join_token(cluster: &DevCluster, arguments: &[&str]) -> String {
    let made =
        cluster.run_cli(&[&["cluster", "join-token", "-o", "json"], arguments].concat()).await;
    assert!(made.status.success(), "{}", output_text(&made));
    let made: serde_json::Value = serde_json::from_slice(&made.stdout).expect("JSON");
    made["token"].as_str().expect("the token's text").to_owned()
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
    let (foreign, own) = (foreign.to_string_lossy(), cluster.operator_key.to_string_lossy());
    let approve = async |key: &str, fingerprint: &str| {
        let arguments =
            ["cluster", "approve", name, "--operator-key", key, "--fingerprint", fingerprint];
        cluster.run_cli(&arguments).await
    };
    let other_fingerprint: String = join.fingerprint.chars().rev().collect();
    for (key, fingerprint, why) in [
        (&*foreign, &*join.fingerprint, "cryptographic_failure: 0 of the operators signed"),
        (&*own, &*other_fingerprint, "nothing is signed"),
    ] {
        let refused = approve(key, fingerprint).await;
        assert!(!refused.status.success(), "{why}: it is approved");
        assert!(output_text(&refused).contains(why), "{why}: {}", output_text(&refused));
        let nodes = cluster.status().await.nodes;
        assert!(nodes.iter().all(|node| node.name != name), "{why}: {nodes:?}");
    }
    // Interactive approval requires typing the first group of the node's fingerprint.
    let (first, _) = join.fingerprint.split_once('-').expect("groups");
    let asked = async |typed: &str| {
        let arguments = ["cluster", "approve", name, "--operator-key", &*own];
        let (command, typed) = (cluster.cli_command(&arguments).into_std(), typed.to_owned());
        spawn_blocking(move || run_with_input(command, &typed)).await.expect("the process exits")
    };
    let (status, seen) = asked("yes").await;
    assert!(!status.success() && seen.contains("not confirmed"), "{seen}");
    let (status, seen) = asked(first).await;
    assert!(status.success(), "{seen}");
    assert_eq!(seen.matches(&join.fingerprint).count(), 1, "{seen}");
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
