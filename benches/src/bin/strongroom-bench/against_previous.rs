//! Compares this build with an earlier release on three nodes each: the latency at light loads, the
//! CPU time at saturation, the leader's CPU time for a request that a follower computes, and the time
//! of a KEK rotation.
//!
//! `BENCH_PREVIOUS` names a binary of 0.5.0 with the same Cargo profile. A second cluster of that
//! release shows the noise. Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`,
//! `BENCH_KEYS` and `REWRAP_KEYS`. With seven rounds or more, a missed threshold fails the run.

use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use benches::cluster::{computing_nodes, env_or, target};
use benches::load::{Pacing, Request, RoundResult, Workload};
use benches::report::{
    Spread, median_ms, micros_per_request, rate, report_thresholds, server_cpu_us,
};
use benches::rotation;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use serde_json::{Value, json};
use wire::{Bytes64, ServeOn};

const FULL_SIZE_ROUNDS: usize = 7;
const ROTATION_RATIO_MAX: f64 = 3.0;

/// A load, and the figure that is compared. The first node leads.
struct Case {
    name: &'static str,
    /// With `any`, the callers are on the followers, and otherwise on the leader.
    serve_on: ServeOn,
    pacing: Pacing,
    callers: usize,
    /// Whether the callers use `BENCH_KEYS` keys instead of one.
    uses_many_keys: bool,
    figure: fn(&RoundResult) -> f64,
    /// The ratio to reach. Without one, the figure must not be worse than the noise explains.
    target: Option<f64>,
}

const ONE_CALLER: Case = Case {
    name: "1 caller, median ms",
    serve_on: ServeOn::Leader,
    pacing: Pacing::Closed,
    callers: 1,
    uses_many_keys: false,
    figure: median_ms,
    target: None,
};
const CASES: [Case; 6] = [
    Case { target: Some(0.7), ..ONE_CALLER },
    Case { name: "steady 200/s, median ms", pacing: Pacing::Open(200), callers: 32, ..ONE_CALLER },
    Case {
        name: "64 callers, CPU us on all nodes",
        callers: 64,
        figure: server_cpu_us,
        target: Some(0.7),
        ..ONE_CALLER
    },
    Case {
        name: "64 callers and many keys, us between responses",
        callers: 64,
        uses_many_keys: true,
        figure: |round| 1e6 / rate(round),
        target: Some(1.0 / 1.3),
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
    for program in [previous.clone(), previous.clone(), binary()] {
        let cluster = DevCluster::bootstrap_with(program, &ClusterOptions::three_nodes()).await;
        let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "k"})).await;
        let target = target(&cluster);
        let create =
            |key| Request::json(&target.token, "/v1/keys", &json!({"name": format!("k{key}")}));
        target.send_all(many_keys(), create).await;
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
        thresholds.push((
            case.name,
            ratio.median <= case.target.unwrap_or(noise.max.max(noise.min.recip())),
        ));
    }
    drop(clusters);
    for (name, hsm) in
        [("KEK rotation, embedded", Hsm::Embedded), ("KEK rotation, SoftHSM", Hsm::SoftHsm)]
    {
        let ratio = compare_rotations(name, hsm, &previous, rounds).await;
        thresholds.push((name, ratio.median <= ROTATION_RATIO_MAX));
    }
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

fn many_keys() -> usize {
    env_or("BENCH_KEYS", 100)
}

async fn measure(cluster: &DevCluster, case: &Case) -> RoundResult {
    let target = computing_nodes(cluster, case.serve_on).await;
    let body = json!({"plaintext": Bytes64(vec![7; 64])});
    let mut load = Workload::same(&target, "/v1/keys/k/encrypt", &body);
    if case.uses_many_keys {
        let keys = many_keys();
        let encrypt =
            |key| Request::json(&target.token, &format!("/v1/keys/k{key}/encrypt"), &body);
        target.send_all(keys, encrypt).await;
        let requests: Vec<_> = (0..keys).map(encrypt).collect();
        let sent = AtomicUsize::new(0);
        // The stride keeps consecutive requests apart in the state.
        load = Workload::new(move |_| {
            requests[sent.fetch_add(1, Ordering::Relaxed) * 7_919 % keys].clone()
        });
    }
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    target.drive(&load, case.pacing, case.callers, duration).await
}

/// Returns this build's time to rewrap all keys, relative to the earlier release's.
async fn compare_rotations(name: &str, hsm: Hsm, previous: &Path, rounds: usize) -> Spread {
    let options = ClusterOptions { hsm, ..ClusterOptions::three_nodes() };
    let mut clusters = Vec::new();
    for program in [previous.to_owned(), binary()] {
        let cluster = DevCluster::bootstrap_with(program, &options).await;
        rotation::prepare(&cluster, env_or("REWRAP_KEYS", 3_000)).await;
        clusters.push(cluster);
    }
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        eprintln!("{name}: round {} of {rounds}", round + 1);
        for subject in [round % 2, 1 - round % 2] {
            rates[subject].push(rotation::rate(&clusters[subject]).await);
        }
    }
    let ratio = Spread::of(rates[0].iter().zip(&rates[1]).map(|(before, after)| before / after));
    let [before, after] = rates.map(|rates| Spread::of(rates).median);
    println!("FIGURE {name}: keys/s before, now = {before:.0}, {after:.0}");
    println!("FIGURE {name}: time ratio = {}", ratio.format(2));
    ratio
}
