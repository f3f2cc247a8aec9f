//! Measures a whole server with many keys: a restart after a kill, a snapshot, the rotation of all
//! keys, a backup and a restore.
//!
//! `LARGE_KEYS` sets the number of keys. If `LARGE_PREVIOUS` names the binary of an earlier release,
//! that release repeats the restart and the snapshot on a copy of the same files. With a million
//! keys or more, a missed threshold fails the run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use benches::cluster::{env_or, metrics, target};
use benches::load::Request;
use benches::memory::{process_resident_mib, run_for_peak_mib};
use benches::report::{report_step, report_thresholds};
use benches::scrape;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use crypto::backup::Identities;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const KEYS_FULL: usize = 1_000_000;
const PLAINTEXT: &str = "aGVsbG8=";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const STEP_TIMEOUT: Duration = Duration::from_mins(10);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let keys = env_or("LARGE_KEYS", 100);
    let previous =
        std::env::var_os("LARGE_PREVIOUS").filter(|path| !path.is_empty()).map(PathBuf::from);
    let mut cluster = start(previous.as_deref()).await;
    let node = target(&cluster);
    let post = |path: &str, body: Value| Request::json(&node.token, path, &body);

    let started = Instant::now();
    node.send_all(keys, |key| post("/v1/keys", json!({"name": format!("k{key}")}))).await;
    let mut peaks_mib = vec![report_step("create", started, server_peak_mib(&cluster))];
    let encrypted: Value =
        node.post_json("/v1/keys/k0/encrypt", &json!({"plaintext": PLAINTEXT})).await;
    let decryption = json!({"ciphertext": encrypted["ciphertext"]});
    kill(&mut cluster).await;

    let mut before = None;
    if let Some(previous) = &previous {
        let data = cluster.nodes[0].data_dir.clone();
        let copy = data.with_extension("copy");
        run(Command::new("cp").args(["-a", "--sparse=never"]).args([&data, &copy])).await;
        cluster.set_program(previous);
        before = Some(restart_and_snapshot(&mut cluster, "previous release", &decryption).await);
        kill(&mut cluster).await;
        fs::remove_dir_all(&data).and_then(|()| fs::rename(copy, data)).expect("a writable folder");
        cluster.set_program(&binary());
    }
    let [restart, snapshot] = restart_and_snapshot(&mut cluster, "this build", &decryption).await;

    let started = Instant::now();
    node.send_all(keys, |key| post(&format!("/v1/keys/k{key}/rotate"), json!({}))).await;
    peaks_mib.push(report_step("rotate", started, server_peak_mib(&cluster)));
    peaks_mib.extend(back_up_and_restore(&mut cluster).await);

    let mut thresholds =
        vec![("memory stays under 550 MiB", peaks_mib.iter().all(|mib| *mib < 550))];
    if let Some([restart_before, snapshot_before]) = before {
        thresholds.push(("a restart is 5 times faster", restart_before >= 5.0 * restart));
        thresholds.push(("a snapshot is 2.5 times faster", snapshot_before >= 2.5 * snapshot));
    }
    report_thresholds(&thresholds, keys >= KEYS_FULL)
}

/// Starts one node of this build, in a state format that `previous` can open.
async fn start(previous: Option<&Path>) -> DevCluster {
    let options = ClusterOptions { nodes: 1, ..ClusterOptions::default() };
    let mut cluster =
        DevCluster::bootstrap_with(previous.map_or_else(binary, Path::to_owned), &options).await;
    let section = format!("[node]\nformat_max = {}", cluster.status().await.format);
    cluster.set_program(&binary());
    cluster.reconfigure(0, |config| config.replace("[node]", &section)).await;
    cluster
}

async fn kill(cluster: &mut DevCluster) {
    cluster.kill(0);
    cluster.await_exit(0).await;
}

/// Returns the seconds from the start of the process to the first decryption, and those that the
/// node reports for building its first snapshot.
async fn restart_and_snapshot(
    cluster: &mut DevCluster,
    label: &str,
    decryption: &Value,
) -> [f64; 2] {
    rustix::fs::sync();
    let started = Instant::now();
    cluster.respawn(0).await;
    let client = cluster.direct(0);
    let decrypted: Value = loop {
        let request = client::Request::usage("/v1/keys/k0/decrypt").json(decryption);
        match client.call(request.expect("the body serializes")).await {
            Ok(response) => break response.value,
            Err(error) => assert!(started.elapsed() < STEP_TIMEOUT, "{error}"),
        }
        sleep(POLL_INTERVAL).await;
    };
    let restart = started.elapsed().as_secs_f64();
    assert_eq!(decrypted["plaintext"], PLAINTEXT);
    println!("FIGURE {label}: start to first decryption, s = {restart:.1}");

    // The request may time out while the build continues.
    let requested = client.snapshot().await;
    let snapshot = loop {
        let page = scrape::page(metrics(cluster)[0]).expect("the node serves its metrics");
        let builds = scrape::read(&page, "strongroom_snapshot_build_seconds_count");
        if builds > 0.0 {
            break scrape::read(&page, "strongroom_snapshot_build_seconds_sum") / builds;
        }
        assert!(started.elapsed() < STEP_TIMEOUT, "no snapshot was built: {requested:?}");
        sleep(POLL_INTERVAL * 10).await;
    };
    println!("FIGURE {label}: snapshot build, s = {snapshot:.1}");
    [restart, snapshot]
}

/// Takes a backup, deletes the replica, and restores it with the same HSM. Returns the peak memory
/// of the server and of `strongroom restore`.
async fn back_up_and_restore(cluster: &mut DevCluster) -> [u64; 2] {
    let identities = Identities::generate();
    let [identity, file] = ["identity", "backup.age"].map(|name| cluster.folder().join(name));
    fs::write(&identity, identities.to_file()).expect("a writable folder");
    let strongroom = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(arguments).env("STRONGROOM_ADDR", &cluster.nodes[0].address);
        command.env("STRONGROOM_TOKEN", &cluster.token).env("STRONGROOM_CACERT", &cluster.ca);
        command
    };
    let started = Instant::now();
    run(&mut strongroom(&["cluster", "snapshot"])).await;
    report_step("cluster snapshot", started, server_peak_mib(cluster));

    let started = Instant::now();
    let recipient = identities.recipients()[0].to_string();
    run(strongroom(&["backup", "--recipient", &recipient, "--out"]).arg(&file)).await;
    let backup_mib = report_step("backup", started, server_peak_mib(cluster));

    kill(cluster).await;
    let node = &cluster.nodes[0];
    fs::remove_file(node.data_dir.join("node.json")).expect("the node was a member");
    fs::remove_dir_all(node.data_dir.join("replica")).expect("the node had a replica");
    let mut restore = Command::new(binary());
    restore.args(["restore", "--config"]).arg(&node.config).arg("--from").arg(file);
    restore.arg("--identity").arg(identity).arg("--operator-key").arg(&cluster.operator_key);
    let started = Instant::now();
    let restore_mib = run(&mut restore).await;
    [backup_mib, report_step("restore", started, restore_mib)]
}

async fn run(command: &mut Command) -> u64 {
    run_for_peak_mib(command.stdout(Stdio::null())).await
}

fn server_peak_mib(cluster: &DevCluster) -> u64 {
    process_resident_mib(cluster.nodes[0].process_id).1
}
