//! Compares this build with an earlier release on three nodes each: the latency at light loads, the
//! CPU time at saturation, and the leader's CPU time for a request that a follower computes.
//!
//! `BENCH_PREVIOUS` names an optimized binary of 0.4.0. A second cluster of that release shows the
//! noise. Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_ROUNDS`. With seven rounds or
//! more, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{computing_nodes, env_or, target};
use benches::load::{Pacing, RoundResult, Workload};
use benches::report::{Spread, median_ms, micros_per_request, report_thresholds, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use serde_json::{Value, json};
use wire::{Bytes64, ServeOn};

const FULL_SIZE_ROUNDS: usize = 7;

/// A load, and the figure that is compared. The first node leads.
struct Case {
    name: &'static str,
    /// With `any`, the callers are on the followers, and otherwise on the leader.
    serve_on: ServeOn,
    pacing: Pacing,
    callers: usize,
    figure: fn(&RoundResult) -> f64,
    /// The highest ratio to the earlier release, or `None` for the noise.
    ratio_max: Option<f64>,
}

const ONE_CALLER: Case = Case {
    name: "1 caller, median ms",
    serve_on: ServeOn::Leader,
    pacing: Pacing::Closed,
    callers: 1,
    figure: median_ms,
    ratio_max: None,
};
const CASES: [Case; 5] = [
    ONE_CALLER,
    Case { name: "steady 200/s, median ms", pacing: Pacing::Open(200), callers: 32, ..ONE_CALLER },
    Case {
        name: "64 callers, CPU us on all nodes",
        callers: 64,
        figure: server_cpu_us,
        ..ONE_CALLER
    },
    Case {
        name: "steady 1,000/s on followers, median ms",
        serve_on: ServeOn::Any,
        pacing: Pacing::Open(1_000),
        callers: 32,
        ..ONE_CALLER
    },
    Case {
        name: "256 callers on followers, CPU us on the leader",
        serve_on: ServeOn::Any,
        callers: 256,
        figure: |round| micros_per_request(round, round.server_cpu[0]),
        ratio_max: Some(0.4),
        ..ONE_CALLER
    },
];

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1);
    let previous = std::env::var_os("BENCH_PREVIOUS").filter(|path| !path.is_empty());
    assert!(previous.is_some() || rounds < FULL_SIZE_ROUNDS, "BENCH_PREVIOUS must name a binary");
    let previous = previous.map_or_else(binary, Into::into);
    let mut clusters = Vec::new();
    for program in [previous.clone(), previous, binary()] {
        let cluster = DevCluster::bootstrap_with(program, &ClusterOptions::three_nodes()).await;
        let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "k"})).await;
        clusters.push(cluster);
    }
    let mut thresholds = Vec::new();
    for case in CASES {
        let mut results = [Vec::new(), Vec::new(), Vec::new()];
        for round in 0..rounds {
            eprintln!("{}: round {} of {rounds}", case.name, round + 1);
            // Rotate the order, so that drift affects all clusters alike.
            for subject in (0..clusters.len()).map(|place| (place + round) % clusters.len()) {
                results[subject].push(measure(&clusters[subject], &case).await);
            }
        }
        let [old, control, new] = &results;
        let [before, after] =
            [old, new].map(|rounds| Spread::of(rounds.iter().map(case.figure)).median);
        let [noise, ratio] =
            [control, new].map(|rounds| Spread::from_ratios(rounds, old, case.figure));
        println!("FIGURE {}: before, now = {before:.2}, {after:.2}", case.name);
        println!("FIGURE {}: ratio, control = {}, {}", case.name, ratio.format(2), noise.format(2));
        let ratio_max = case.ratio_max.unwrap_or_else(|| noise.max.max(noise.min.recip()));
        thresholds.push((case.name, ratio.median <= ratio_max));
    }
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

async fn measure(cluster: &DevCluster, case: &Case) -> RoundResult {
    let target = computing_nodes(cluster, case.serve_on).await;
    let load =
        Workload::same(&target, "/v1/keys/k/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}));
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    target.drive(&load, case.pacing, case.callers, duration).await
}
