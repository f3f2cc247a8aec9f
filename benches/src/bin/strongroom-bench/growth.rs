//! Measures whether the rate of encryptions grows with the nodes, when each has the same CPU quota.
//!
//! The clusters have three voters and up to four standbys. `serve_on = leader` is the control.
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_CALLERS` and
//! `BENCH_CPU_PERCENT` (of one core, for each node). With five rounds or more, a missed threshold fails the run. It needs root.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{computing_nodes, env_or, target};
use benches::load::{Pacing, RoundResult, Workload};
use benches::report::{Spread, micros_per_request, rate, report_thresholds};
use chaos_tests::cpu_quota::CpuQuota;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::{Bytes64, ServeOn};

const FULL_SIZE_ROUNDS: usize = 5;
const VOTERS: usize = 3;
const STANDBYS: [&[&str]; 3] = [&[], &["n4", "n5"], &["n4", "n5", "n6", "n7"]];
const MODES: [ServeOn; 2] = [ServeOn::Any, ServeOn::Leader];

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1);
    let mut clusters = Vec::new();
    for standbys in STANDBYS {
        let nodes = VOTERS + standbys.len();
        let cluster =
            DevCluster::bootstrap(&ClusterOptions { nodes, standbys, ..ClusterOptions::default() })
                .await;
        let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "k"})).await;
        clusters.push(cluster);
    }
    let mut results = MODES.map(|_| STANDBYS.map(|_| Vec::new()));
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        for (mode, results) in MODES.into_iter().zip(&mut results) {
            for (cluster, results) in clusters.iter().zip(results) {
                results.push(measure(cluster, mode).await);
            }
        }
    }
    let [any, leader] = [0, 1].map(|mode| report(MODES[mode], &results[mode]));
    let thresholds = [
        ("five nodes serve 1.5 times the encryptions of three", any[1] >= 1.5),
        ("seven nodes serve twice the encryptions of three", any[2] >= 2.0),
        ("the control does not grow by a quarter", leader.iter().all(|ratio| *ratio < 1.25)),
    ];
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

async fn measure(cluster: &DevCluster, mode: ServeOn) -> RoundResult {
    let target = computing_nodes(cluster, mode).await;
    let load =
        Workload::same(&target, "/v1/keys/k/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}));
    let percent = env_or("BENCH_CPU_PERCENT", 50);
    let limit = |process: &u32| CpuQuota::new(*process, percent).expect("root can set a CPU quota");
    let quotas: Vec<_> = target.processes.iter().map(limit).collect();
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    let result = target.drive(&load, Pacing::Closed, env_or("BENCH_CALLERS", 12), duration).await;
    drop(quotas);
    assert_eq!(cluster.leader().await, 0, "the leader changed during the round");
    result
}

/// Prints the figures of each cluster, and returns its rate relative to that of three nodes.
fn report(mode: ServeOn, results: &[Vec<RoundResult>; 3]) -> [f64; 3] {
    results.each_ref().map(|rounds| {
        let nodes = rounds[0].server_cpu.len();
        let median = |figure: &dyn Fn(&RoundResult) -> f64| Spread::of(rounds.iter().map(figure)).median;
        println!(
            "FIGURE {mode}, {nodes} nodes: requests/s, CPU us on the leader, on all others = {:.0}, {:.0}, {:.0}",
            median(&rate),
            median(&|round| micros_per_request(round, round.server_cpu[0])),
            median(&|round| micros_per_request(round, round.server_cpu[1..].iter().sum())),
        );
        let ratio = Spread::from_ratios(rounds, &results[0], rate);
        println!("FIGURE {mode}, {nodes} nodes: rate relative to three = {}", ratio.format(2));
        ratio.median
    })
}
