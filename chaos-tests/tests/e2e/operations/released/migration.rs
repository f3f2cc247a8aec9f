//! Tests how a cluster from before state format 7 migrates, and that a single upgraded node leaves
//! it alone.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::isolated;
use chaos_tests::joining_node::output_text;
use client::{Client, Request};
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use super::expectations::{assert_expectations, count_verified};
use super::{
    EMBEDDED_0_1, EMBEDDED_0_2, EMBEDDED_0_3, EMBEDDED_0_4, Fixture, SOFTHSM_0_1,
    await_newest_format, await_same_state, works_in_the_newest_format,
};
use crate::e2e::operations::join::join_token;
use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::TestCaller;
use crate::e2e::support::figure;

const STEPS: [&str; 3] = ["SwitchFormat", "BeginAudit", "BeginAccess"];

archive_tests! {
    release_0_1_migrates_while_leaders_die: migrate_while_leaders_die(EMBEDDED_0_1);
    softhsm_migrates_while_leaders_die: migrate_while_leaders_die(SOFTHSM_0_1);
    release_0_2_migrates_while_leaders_die: migrate_while_leaders_die(EMBEDDED_0_2);
    release_0_3_migrates_while_leaders_die: migrate_while_leaders_die(EMBEDDED_0_3);
    release_0_4_migrates_while_leaders_die: migrate_while_leaders_die(EMBEDDED_0_4);
}

/// Migrates the stopped cluster without its third node, and the killed one with all nodes.
async fn migrate_while_leaders_die(test: &str, fixture: Fixture) {
    let expectations = &fixture.expectations();
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    for (suffix, nodes) in [("-clean", 2), ("-killed", 3)] {
        let archive = fixture.archive(suffix);
        let folder = tempfile::tempdir().expect("a folder");
        let data = archive.unpack(folder.path());
        let has_served = CancellationToken::new();
        let configs = (1..=nodes).map(|node| data.join(format!("n{node}/config.toml")));
        let servers = join_all(configs.map(|config| run_and_kill(config, &has_served)));
        let wait = async {
            let client = first_node(&data, fixture);
            eventually("the cluster serves", async || client.cluster().await.is_ok()).await;
            has_served.cancel();
        };
        let kills = tokio::join!(servers, wait).0.concat();
        assert!(kills.contains(&STEPS[0]), "no leader was killed after the switch");
        figure(&format!("leaders of {suffix} killed after"), format!("{kills:?}"));

        let cluster = DevCluster::reopen_unpacked(&binary(), folder, &archive, &[]).await;
        cluster.await_caught_up().await;
        assert_expectations(&cluster, expectations).await;
        if suffix == "-killed" {
            let late = &expectations.late;
            assert_eq!(count_verified(&cluster, expectations, late).await, late.len());
        }
        works_in_the_newest_format(&cluster, fixture.release, expectations).await;
        await_same_state(&cluster).await;
    }
}

fn first_node(data: &Path, fixture: Fixture) -> Client {
    let token = fs::read_to_string(data.join("token")).expect("the bootstrap token");
    let builder = Client::builder([format!("127.0.0.1:{}", fixture.base_port)]);
    let builder = builder.ca_file(&data.join("ca.pem")).expect("the CA").token(token.trim());
    builder.build().expect("a client")
}

/// Runs a node until `stop`, and kills and restarts it whenever it logs that it has committed a step
/// of the migration. Returns those steps.
async fn run_and_kill(config: PathBuf, stop: &CancellationToken) -> Vec<&'static str> {
    let mut kills = Vec::new();
    while !stop.is_cancelled() {
        let mut command = Command::new(binary());
        command.arg("server").arg("--config").arg(&config);
        let mut server =
            command.stderr(Stdio::piped()).kill_on_drop(true).spawn().expect("it starts");
        let mut log = BufReader::new(server.stderr.take().expect("it is piped")).lines();
        let next_step = async {
            let mut last = String::new();
            while let Some(line) = log.next_line().await.expect("the log is text") {
                let is_logged = |step: &&str| line.contains(&format!(r#""change":"{step}""#));
                if let Some(step) = STEPS.into_iter().find(is_logged) {
                    return step;
                }
                last = line;
            }
            panic!("{} ended: {last}", config.display());
        };
        kills.extend(stop.run_until_cancelled(next_step).await);
        server.kill().await.expect("the server ends");
    }
    kills
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_from_0_4_stops_at_the_first_node() {
    let old = Release::V0_4.program();
    let mut cluster = DevCluster::start_release(&ReleaseOptions::new(&old)).await;
    TestCaller::root(&cluster).key("default", json!({"name": "k"})).await;
    let encrypt = async |cluster: &DevCluster, node| {
        TestCaller::root(cluster).at(node).encrypt("default", "k").await
    };
    let serves = async |cluster: &DevCluster, node| {
        eventually("it serves", async || encrypt(cluster, node).await.code() == "ok").await;
        assert_eq!(cluster.direct(node).cluster().await.expect("the status").format, 6);
    };
    cluster.make_leader(1).await;
    cluster.terminate(0);
    cluster.set_program(&binary());
    cluster.respawn(0).await;
    await_explanation(&cluster, 0).await;
    for probe in ["/v1/sys/ready", "/v1/sys/settled"] {
        assert_eq!(cluster.direct(0).send(Request::get(probe)).await.expect(probe).status, 503);
    }
    encrypt(&cluster, 0).await.assert_code("no_leader");
    serves(&cluster, 2).await;
    cluster.direct(1).transfer_leader(Some(cluster.nodes[0].id)).await.unwrap_err();

    let token = join_token(&cluster, &["--name", "n4"]).await;
    let refused = output_text(&cluster.start_joining_node("n4").await.join(&cluster, &token).await);
    assert!(refused.contains("upgrade the cluster first"), "{refused}");

    // Only the new node has the last entries, so the old one cannot win until it has caught up.
    cluster.set_program(&old);
    cluster.kill(2);
    let late: Value = encrypt(&cluster, 1).await.ok();
    cluster.kill(1);
    cluster.restart(2).await;
    serves(&cluster, 2).await;
    assert_eq!(cluster.leader_among(&[2]).await, 2);
    cluster.restart(1).await;

    cluster.terminate(0);
    cluster.restart(0).await;
    serves(&cluster, 0).await;
    await_same_state(&cluster).await;

    // A majority migrates. The node that was left behind stops, and starts again once it is upgraded.
    (0..3).for_each(|node| cluster.kill(node));
    cluster.set_program(&binary());
    cluster.respawn(0).await;
    cluster.restart(1).await;
    cluster.set_program(&old);
    cluster.respawn(2).await;
    let log = cluster.await_self_exit(2, Duration::from_mins(1)).await;
    assert!(log.contains("format 7 is in force"), "{log}");
    cluster.set_program(&binary());
    cluster.restart(2).await;
    await_newest_format(&cluster).await;
    await_same_state(&cluster).await;
    let body = json!({"ciphertext": late["ciphertext"]});
    TestCaller::root(&cluster).at(2).send("POST /v1/keys/k/decrypt", body).await.ok();
}

/// Nodes of 0.5 support format 7, but one of them keeps the cluster at format 6 on purpose.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_new_node_does_not_override_a_format_max_of_0_5() {
    let expectations = EMBEDDED_0_4.expectations();
    let test = "one_new_node_does_not_override_a_format_max_of_0_5";
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    let old = Release::V0_5.program();
    let archive = EMBEDDED_0_4.archive("-clean");
    let folder = tempfile::tempdir().expect("a folder");
    let config = archive.unpack(folder.path()).join("n3/config.toml");
    let text = fs::read_to_string(&config).expect("a configuration");
    fs::write(config, text.replace("[node]", "[node]\nformat_max = 6")).expect("written");
    let mut cluster = DevCluster::reopen_unpacked(&old, folder, &archive, &[]).await;
    cluster.make_leader(2).await;
    cluster.kill(0);
    cluster.set_program(&binary());
    cluster.respawn(0).await;
    await_explanation(&cluster, 0).await;

    // The new node gets the longest log, so it is elected once the leader is gone.
    cluster.set_program(&old);
    cluster.kill(1);
    TestCaller::root(&cluster).at(2).key("default", json!({"name": "late"})).await;
    cluster.kill(2);
    cluster.restart(1).await;
    assert_eq!(cluster.leader_among(&[1]).await, 1);
    cluster.restart(2).await;
    assert_eq!(cluster.direct(2).cluster().await.expect("the status").format, 6);
}

async fn await_explanation(cluster: &DevCluster, node: usize) {
    eventually("the new node explains why it does not serve", async || {
        let log = fs::read_to_string(cluster.log_since_restart(node)).unwrap_or_default();
        log.contains("the cluster has state format 6") && log.contains("with release 0.5.0 first")
    })
    .await;
}
