//! Measures how much the per-key usage counters add to the cost of an encryption.
//!
//! The effect is smaller than the noise of a whole cluster. So a single replica applies batches
//! with and without counting, and three times the difference is compared with the CPU time of an
//! encryption on three nodes. Configure it with `BENCH_BATCHES` (per measurement) and
//! `BENCH_ROUNDS`.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::cpu;
use benches::load::{Pacing, Workload};
use benches::replica::{
    BenchNode, PeerDiscovery, begin_audit, commit_command, create_key, encryptions, initialise,
    key_id,
};
use benches::report::{Spread, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::Bytes64;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const THRESHOLD_PERCENT: f64 = 3.0;
/// The number of encryptions recorded per Raft log entry. A cluster with 64 clients batches more,
/// which makes usage counting cheaper per encryption, so this value overestimates the cost.
const OPERATIONS_PER_BATCH: u32 = 32;
const KEY: u64 = 1;

#[tokio::main]
async fn main() -> ExitCode {
    let (dir, cluster) = (
        tempfile::tempdir().expect("a directory"),
        DevCluster::start(&ClusterOptions::default()).await,
    );
    let nodes = target(&cluster);
    let _: Value = nodes.post_json("/v1/keys", &json!({"name": "k"})).await;
    let load =
        Workload::same(&nodes, "/v1/keys/k/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}));
    let (node, _) = BenchNode::start(&PeerDiscovery::at(dir.path()), 1, |_| {}).await;
    node.replica.initialise().await.expect("the cluster bootstraps");
    for command in [initialise()].into_iter().chain(begin_audit()).chain([create_key(1, KEY)]) {
        commit_command(&node, command).await;
    }

    let (mut numbers, mut costs, mut shares) = (2.., Vec::new(), Vec::new());
    for round in 0..env_or("BENCH_ROUNDS", 1_usize) {
        let mut us = [0.0; 2];
        for side in [round % 2, 1 - round % 2] {
            us[side] = cpu_us_per_operation(&node, &mut numbers, side == 0).await;
        }
        let whole = nodes.drive(&load, Pacing::Closed, 64, Duration::from_secs(1)).await;
        costs.push(us[0] - us[1]);
        shares.push(100.0 * 3.0 * (us[0] - us[1]) / server_cpu_us(&whole));
    }
    node.stop().await;
    let share = Spread::of(shares);
    println!("FIGURE counting: CPU us a use and node = {}", Spread::of(costs).format(2));
    println!(
        "FIGURE counting: % of encrypt on three nodes (bar {THRESHOLD_PERCENT}) = {}",
        share.format(1)
    );
    if share.median <= THRESHOLD_PERCENT { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn cpu_us_per_operation(
    node: &BenchNode,
    numbers: impl Iterator<Item = u64>,
    is_counted: bool,
) -> f64 {
    let counted = || {
        let usage = node.replica.read(|view| model::view::key_usage(view, key_id(KEY)));
        usage.expect("read succeeds").all.uses
    };
    let (batches, spent) =
        (env_or("BENCH_BATCHES", 100_u32), || cpu::seconds(&[std::process::id()]));
    let (before, started_at) = (counted(), spent());
    for number in numbers.take(batches as usize) {
        commit_command(node, encryptions(number, KEY, OPERATIONS_PER_BATCH.into(), is_counted))
            .await;
    }
    let us = 1e6 * (spent() - started_at) / f64::from(batches * OPERATIONS_PER_BATCH);
    assert_eq!(
        counted() - before,
        u64::from(batches * OPERATIONS_PER_BATCH) * u64::from(is_counted)
    );
    us
}
