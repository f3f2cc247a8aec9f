//! Kills the leader of three nodes whose disks are all slow, and times the first encryption after that.
//!
//! Configure it with `BENCH_ROUNDS`. With five rounds or more, a missed threshold fails the run. If
//! `BENCH_PREVIOUS` names an earlier release, the failover on fast disks is compared with it.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::report::{Spread, report_thresholds};
use chaos_tests::bad_disk::BadDisk;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use client::Request;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const FULL_SIZE_ROUNDS: usize = 5;
const CASES: [(&str, u32); 3] = [
    ("syncs of 150 ms: ten syncs and 2 s", 150),
    ("syncs of 400 ms: ten syncs and 2 s", 400),
    ("syncs of 1 s: ten syncs and 2 s", 1_000),
];

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1);
    let (mut cluster, disks) = start(binary()).await;
    let mut thresholds = Vec::new();
    for (threshold, sync_ms) in CASES {
        let mut times = Vec::new();
        for _ in 0..rounds {
            times.push(failover(&mut cluster, &disks, Duration::from_millis(sync_ms.into())).await);
        }
        let seconds = Spread::of(times);
        println!("FIGURE syncs of {sync_ms} ms: seconds = {}", seconds.format(2));
        thresholds.push((threshold, seconds.max <= f64::from(sync_ms) / 100.0 + 2.0));
    }
    if let Some(previous) = std::env::var_os("BENCH_PREVIOUS").filter(|path| !path.is_empty()) {
        let mut subjects = [start(previous.into()).await, start(binary()).await];
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..3 * rounds {
            for ((cluster, disks), times) in subjects.iter_mut().zip(&mut times) {
                times.push(failover(cluster, disks, Duration::ZERO).await);
            }
        }
        let [before, now] = times.map(Spread::of);
        println!(
            "FIGURE fast disks: seconds before, now = {}, {}",
            before.format(2),
            now.format(2)
        );
        thresholds
            .push(("fast disks: within the earlier release's spread", now.median <= before.max));
    }
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

async fn start(program: PathBuf) -> (DevCluster, BadDisk) {
    let mut cluster = DevCluster::bootstrap_with(program, &ClusterOptions::three_nodes()).await;
    let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "k"})).await;
    let library = BadDisk::build_library(cluster.folder()).expect("a C compiler is installed");
    let disks = BadDisk::new(cluster.folder()).expect("the folder is writable");
    for node in 0..cluster.nodes.len() {
        let (name, control) = disks.variable();
        let variables = [(name.into(), control.into()), ("LD_PRELOAD".into(), library.clone())];
        cluster.nodes[node].environment.extend(variables);
        cluster.reconfigure(node, |config| config).await;
    }
    (cluster, disks)
}

/// Returns the seconds from the kill to the first successful encryption.
async fn failover(cluster: &mut DevCluster, disks: &BadDisk, sync_time: Duration) -> f64 {
    cluster.await_caught_up().await;
    disks.slow_down(sync_time).expect("the control file is writable");
    for _ in 0..3 {
        encrypt(cluster, 0).await;
    }
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let killed_at = Instant::now();
    encrypt(cluster, (leader + 1) % cluster.nodes.len()).await;
    let seconds = killed_at.elapsed().as_secs_f64();
    eprintln!("syncs of {sync_time:?}: {seconds:.2} s");
    disks.slow_down(Duration::ZERO).expect("the control file is writable");
    cluster.restart(leader).await;
    seconds
}

async fn encrypt(cluster: &DevCluster, node: usize) {
    let client = cluster.client_with(Duration::from_secs(15)).pinned(node);
    let request = Request::usage("/v1/keys/k/encrypt").json(&json!({"plaintext": "aGk="}));
    let request = request.expect("a value is JSON");
    let started = Instant::now();
    while let Err(error) = client.call::<Value>(request.clone()).await {
        assert!(started.elapsed() < Duration::from_mins(1), "no leader serves: {error}");
        sleep(Duration::from_millis(10)).await;
    }
}
