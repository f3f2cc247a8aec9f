//! Tests a wrong HSM PIN. Each node tries it only once, even across restarts, and accepts a
//! corrected PIN without a restart.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{NodeFiles, health, output_text, run};
use chaos_tests::quirks::Quirks;
use chaos_tests::random::Random;
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use wire::{CreateKey, HsmState, Phase};

use crate::e2e::support::{figure, size};

const WRONG_PIN: &str = "0000000000";
const AWAITING_PIN: &str = "awaiting_pin";
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_pin_on_all_nodes_is_presented_once_by_each() {
    let mut cluster =
        DevCluster::start(&ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::three_nodes() })
            .await;
    let nodes = 0..cluster.nodes.len();
    let mut random = Random::new(Random::seed());
    let mut right = Vec::new();
    let mut quirks = Vec::new();
    for node in nodes.clone() {
        let pin_file = pin_file(&cluster, node);
        right.push(fs::read_to_string(&pin_file).expect("a PIN"));
        fs::write(pin_file, WRONG_PIN).expect("written");
        quirks.push(Quirks::install(&cluster.nodes[node].config));
        cluster.kill(node);
        cluster.respawn(node).await;
    }
    for node in nodes.clone() {
        await_phase(&cluster.nodes[node].config, AWAITING_PIN).await;
    }

    let restarts = size("CHAOS_RESTARTS", 20);
    for restart in 0..restarts {
        // Randomly interrupt the nodes either during start-up or once they are waiting for a new
        // PIN.
        let waits = random.percent(50);
        for node in nodes.clone() {
            if restart % 2 == 0 {
                cluster.kill(node);
            } else {
                cluster.terminate(node);
            }
            cluster.respawn(node).await;
        }
        if waits {
            for node in nodes.clone() {
                await_phase(&cluster.nodes[node].config, AWAITING_PIN).await;
            }
        } else {
            sleep(Duration::from_millis(random.within(0..500))).await;
        }
    }
    for (node, quirks) in quirks.iter().enumerate() {
        let config = &cluster.nodes[node].config;
        let output = await_phase(config, AWAITING_PIN).await;
        assert!(output.contains("the PIN is wrong") && output.contains("retry-pin"), "{output}");
        assert_eq!(quirks.logins(), ["login 160"], "n{node}, after {restarts} restarts");
        let seen = cluster.direct(node).health().await.expect("the node responds");
        assert_eq!((seen.phase, seen.hsm.state), (Phase::Recovering, HsmState::Unhealthy));

        let probed = hsm("probe", config).await;
        assert!(probed.contains("the PIN is wrong"), "{probed}");
        assert_eq!(quirks.logins().len(), 1, "the command must not retry the wrong PIN");
        let retried = hsm("retry-pin", config).await;
        assert!(retried.contains("the PIN is wrong"), "{retried}");
        assert_eq!(quirks.logins(), ["login 160"; 2], "retry-pin must try exactly once more");
    }
    figure("restarts with a wrong PIN in the configuration, of each node", restarts);
    figure("presentations of that PIN before an operator asked for another", 1);

    let processes: Vec<_> = cluster.nodes.iter().map(|node| node.process_id).collect();
    for (node, pin) in right.iter().enumerate() {
        fs::write(pin_file(&cluster, node), pin).expect("written");
    }
    for node in nodes.clone() {
        cluster.await_serving(node).await;
        assert!(cluster.is_running(node) && cluster.nodes[node].process_id == processes[node]);
    }
    let key = CreateKey { name: "after".into(), ..CreateKey::default() };
    cluster.client().create_key(&key).await.expect("the slots work");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_waits_for_the_right_pin() {
    start_with_a_wrong_pin(Hsm::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_waits_for_the_right_pin_on_softhsm() {
    start_with_a_wrong_pin(Hsm::SoftHsm).await;
}

async fn start_with_a_wrong_pin(hsm: Hsm) {
    let folder = tempfile::tempdir().expect("a folder");
    let node_files = NodeFiles::create(folder.path(), "n1", hsm);
    let pin_file = folder.path().join("pin");
    let right = fs::read_to_string(&pin_file).expect("a PIN");
    // Start the node once, because that sets the PIN of an embedded HSM token.
    drop(node_files.clone().serve().await);
    fs::write(&pin_file, WRONG_PIN).expect("written");
    let new_node = node_files.start();
    await_phase(&new_node.files.config, AWAITING_PIN).await;
    let rejected = run(&mut new_node.join_command(["127.0.0.1:1"], "sj.x")).await;
    assert!(output_text(&rejected).contains("the PIN is wrong"), "{}", output_text(&rejected));
    // The node must tolerate an empty PIN file, which an editor can leave briefly while saving.
    fs::write(&pin_file, "").expect("written");
    await_note(&new_node.files.config, "it is empty").await;
    fs::write(&pin_file, right).expect("written");
    await_phase(&new_node.files.config, "uninitialised").await;
}

fn pin_file(cluster: &DevCluster, node: usize) -> PathBuf {
    cluster.nodes[node].hsm.as_ref().expect("the node uses SoftHSM").pin_file.clone()
}

/// Runs a `strongroom hsm` subcommand that must fail, and returns its output.
async fn hsm(command: &str, config: &Path) -> String {
    let output = run(Command::new(binary()).args(["hsm", command, "--config"]).arg(config)).await;
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    output_text(&output)
}

/// Waits until `strongroom health` reports `phase`, and returns its full output.
async fn await_phase(config: &Path, phase: &str) -> String {
    await_health(config, |output| output.lines().next() == Some(phase)).await
}

async fn await_note(config: &Path, note: &str) -> String {
    await_health(config, |output| output.contains(note)).await
}

async fn await_health(config: &Path, condition: impl Fn(&str) -> bool) -> String {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let output = output_text(&health(config).await);
        if condition(&output) {
            return output;
        }
        assert!(Instant::now() < deadline, "{}: {output}", config.display());
        sleep(Duration::from_millis(50)).await;
    }
}
