//! On one node, compares signing with a minimal baseline server, and batch encryption with single
//! calls.
//!
//! Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_ROUNDS`. A missed threshold fails
//! the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::bare::{self, BaselineServer, SIGNING_ALGORITHMS};
use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::report::{ResultRow, Spread, rate, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::{BATCH_MAX, Bytes64};

/// Use the same allocator as the real server for a fair comparison, because this executable also
/// acts as the baseline server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BASELINE_ARG: &str = "bare";
/// For each signature algorithm, the minimum requests per CPU second as a fraction of the baseline
/// server's.
const SIGN_RATIOS_MIN: [f64; 3] = [0.4, 0.8, 0.7];
const BATCH_SPEEDUP_MIN: f64 = 8.0;

#[tokio::main]
async fn main() -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some(BASELINE_ARG) {
        bare::serve().await;
    }
    let (bare, cluster) = (
        BaselineServer::start(BASELINE_ARG),
        DevCluster::start(&ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await,
    );
    let (bare, node) =
        (LoadTarget::new(vec![bare.address], vec![bare.process()], "", &bare.ca), target(&cluster));
    let (bytes, mut is_met) = (Bytes64(vec![7; 64]), true);
    for (algorithm, threshold) in SIGNING_ALGORITHMS.into_iter().zip(SIGN_RATIOS_MIN) {
        let _: Value =
            node.post_json("/v1/keys", &json!({"name": algorithm, "algorithm": algorithm})).await;
        let load = |target| {
            Workload::same(
                target,
                &format!("/v1/keys/{algorithm}/sign"),
                &json!({"message": bytes}),
            )
        };
        let [ours, theirs] = measure_alternating(
            &format!("sign, {algorithm}"),
            [("one node", &node, load(&node)), ("bare", &bare, load(&bare))],
        )
        .await;
        let ratio = Spread::from_ratios(&theirs, &ours, server_cpu_us);
        println!(
            "FIGURE sign, {algorithm}: requests a CPU second, ratio to bare (bar {threshold}) = {}",
            ratio.format(3)
        );
        is_met &= ratio.median >= threshold;
    }
    let _: Value = node.post_json("/v1/keys", &json!({"name": "k"})).await;
    let (item, load) = (json!({"plaintext": bytes}), |body: &Value| {
        Workload::same(&node, "/v1/keys/k/encrypt", body)
    });
    let batch = load(&json!({"batch": vec![&item; BATCH_MAX]}));
    let [batches, singles] = measure_alternating(
        "encrypt",
        [("batches", &node, batch), ("single calls", &node, load(&item))],
    )
    .await;
    let items = f64::from(u16::try_from(BATCH_MAX).expect("the batch size fits in u16"));
    let ratio =
        Spread::of(batches.iter().zip(&singles).map(|(many, one)| items * rate(many) / rate(one)));
    println!(
        "FIGURE encrypt: items/s in batches, ratio to single calls (bar {BATCH_SPEEDUP_MIN}) = {}",
        ratio.format(1)
    );
    if is_met && ratio.median >= BATCH_SPEEDUP_MIN { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn measure_alternating(
    label: &str,
    pair: [(&str, &LoadTarget, Workload); 2],
) -> [Vec<RoundResult>; 2] {
    let (duration, mut measured) =
        (Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5)), [Vec::new(), Vec::new()]);
    for round in 0..env_or("BENCH_ROUNDS", 1_usize) {
        for side in [round % 2, 1 - round % 2] {
            let (_, target, load) = &pair[side];
            measured[side].push(target.drive(load, Pacing::Closed, 64, duration).await);
        }
    }
    for ((name, ..), rounds) in pair.iter().zip(&measured) {
        let ResultRow { rate, server_cpu_us, .. } = ResultRow::new(name, rounds);
        println!(
            "FIGURE {label}, {name}: requests/s, CPU us/request = {:.0}, {:.1}",
            rate.median, server_cpu_us.median
        );
    }
    measured
}
