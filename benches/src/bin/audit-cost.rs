//! Measures the cost of audit logging on encrypt with three nodes, against the build without
//! auditing at `STRONGROOM_UNAUDITED`. Also measures the cost of unreachable webhooks, and how many
//! audit records a flood of unauthenticated requests produces.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_OUTAGE_SECONDS` and
//! `BENCH_FLOOD_SECONDS`. A missed threshold fails the run.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, metrics, target};
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::report::{ResultRow, Spread, ThresholdResult, rate, report_thresholds, server_cpu_us};
use benches::scrape::{buckets, median, sum};
use chaos_tests::dev_cluster::released::ReleaseOptions;
use chaos_tests::dev_cluster::{DevCluster, binary};
use serde_json::{Value, json};
use wire::Bytes64;

/// The slowest median fsync, in microseconds, at which the benchmark still enforces its minimum
/// throughput. On a slower disk, the result would reflect the disk and not the server.
const SYNC_US_MAX: f64 = 500.0;

#[tokio::main]
async fn main() -> ExitCode {
    let audited = start(binary()).await;
    let mut thresholds = Vec::from(measure_audit_cost(&audited).await);
    thresholds.push(measure_dead_webhook_cost().await);
    thresholds.push(flood(&audited).await);
    report_thresholds(&thresholds, true)
}

async fn measure_audit_cost(audited: &DevCluster) -> [ThresholdResult; 4] {
    let program = std::env::var_os("STRONGROOM_UNAUDITED")
        .expect("STRONGROOM_UNAUDITED must be set: run `cargo xtask measure audit-cost`");
    let unaudited = start(program.into()).await;
    assert!(
        unaudited.client().audit().await.is_err(),
        "the baseline build must not have an audit log"
    );
    let (pair, rounds) = ([target(audited), target(&unaudited)], env_or("BENCH_ROUNDS", 1));
    let few = compare("64 callers", &pair, Pacing::Closed, 64, rounds).await;
    let [sync_us, round_us] = ["wal_sync", "audit_commit"].map(|name| {
        1e6 * median(&buckets(&metrics(audited), &format!("strongroom_{name}_seconds")))
    });
    println!(
        "FIGURE 64 callers: p50 of fdatasync, of a commit round = {sync_us:.0} us, {round_us:.0} us"
    );
    // The median commit latency is interpolated from wide histogram buckets and may be
    // overestimated. Use the mean latency instead if it is lower.
    let [seconds, count] = ["sum", "count"]
        .map(|it| sum(&metrics(audited), &format!("strongroom_audit_commit_seconds_{it}")));
    println!("FIGURE 64 callers: mean of a commit round = {:.0} us", 1e6 * seconds / count);
    let round_us = round_us.min(1e6 * seconds / count);
    let many = compare("256 callers", &pair, Pacing::Closed, 256, rounds).await;
    for per_second in [1_000, 4_000] {
        compare(
            &format!("{per_second}/s"),
            &pair,
            Pacing::Open(per_second),
            64,
            rounds.div_ceil(5),
        )
        .await;
    }
    [
        ("64 callers: 0.75 by CPU second", few.by_cpu >= 0.75),
        ("64 callers: 0.6 by rate, on a fast disk", few.by_rate >= 0.6 || sync_us >= SYNC_US_MAX),
        ("64 callers: at most a commit round is added", few.added_us <= round_us),
        ("256 callers: 0.85 by CPU second", many.by_cpu >= 0.85),
    ]
}

/// Measures the slowdown from two dead audit webhooks: one never responds, and the other refuses
/// connections.
async fn measure_dead_webhook_cost() -> ThresholdResult {
    // Start two fresh clusters, so that the webhooks are the only difference.
    let (with, without) = (start(binary()).await, start(binary()).await);
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let refusing = tokio::net::TcpSocket::new_v4().expect("a socket");
    refusing.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    for address in [silent.local_addr(), refusing.local_addr()] {
        let options = json!({"url": format!("http://{}", address.expect("the socket is bound")), "secret": "s"});
        let _: Value = target(&with)
            .post_json("/v1/audit/sinks", &json!({"kind": "webhook", "options": options}))
            .await;
    }
    let rounds = Duration::from_secs(env_or("BENCH_OUTAGE_SECONDS", 1)).as_millis()
        / round_duration().as_millis();
    let cost =
        compare("dead webhooks", &[target(&with), target(&without)], Pacing::Closed, 64, rounds)
            .await;
    let sinks = with.client().sinks().await.expect("the node responds").sinks;
    println!("FIGURE dead webhooks: undelivered audit leaves = {}", sinks[0].lag);
    ("dead webhooks: less than 5 %", cost.by_rate.min(cost.by_cpu) > 0.95)
}

async fn flood(cluster: &DevCluster) -> ThresholdResult {
    let (unauthenticated, seconds) =
        (target(cluster).unauthenticated(), env_or("BENCH_FLOOD_SECONDS", 2));
    let round = unauthenticated
        .drive(&encrypt(&unauthenticated), Pacing::Open(20_000), 64, Duration::from_secs(seconds))
        .await;
    let query = [("principal", Some("stranger".into())), ("order", Some("oldest".into()))];
    let mut leaves =
        cluster.client().audit_entries(&query).await.expect("the node responds").entries;
    println!("FIGURE unauthenticated flood: requests/s for {seconds} s = {:.0}", rate(&round));
    println!("FIGURE unauthenticated flood: audit leaves on three nodes = {}", leaves.len());
    leaves.sort_by_key(|leaf| leaf.edge);
    let are_spaced = leaves
        .windows(2)
        .all(|two| two[0].edge != two[1].edge || two[0].at.0 + 10_000 <= two[1].at.0);
    (
        "20,000 unauthenticated requests/s: at most one audit leaf per node every 10 s",
        are_spaced && leaves.len() >= 3 && rate(&round) > 19_800.0,
    )
}

/// The throughput ratio, CPU efficiency ratio and added latency of one cluster against another, as
/// medians over all rounds.
struct Comparison {
    by_rate: f64,
    by_cpu: f64,
    added_us: f64,
}

/// Benchmarks the first target against the second, alternating which goes first in each round.
async fn compare(
    name: &str,
    pair: &[LoadTarget; 2],
    pacing: Pacing,
    connections: usize,
    rounds: u128,
) -> Comparison {
    let mut measured = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        for side in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
            measured[side].push(
                pair[side]
                    .drive(&encrypt(&pair[side]), pacing, connections, round_duration())
                    .await,
            );
        }
        eprint!("\r{name}: round {} of {rounds} ", round + 1);
    }
    eprintln!();
    for (side, rounds) in ["with", "without"].into_iter().zip(&measured) {
        let ResultRow { rate, server_cpu_us, p50_us, .. } = ResultRow::new(side, rounds);
        println!(
            "FIGURE {name}, {side}: requests/s, CPU us/request, p50 us = {:.0}, {:.1}, {p50_us}",
            rate.median, server_cpu_us.median
        );
    }
    let [with, without] = &measured;
    let p50 = |round: &RoundResult| {
        1e6 * Duration::from_micros(round.latency_us.value_at_quantile(0.5)).as_secs_f64()
    };
    let (by_rate, by_cpu) = (
        Spread::from_ratios(with, without, rate),
        Spread::from_ratios(without, with, server_cpu_us),
    );
    let added =
        Spread::of(with.iter().zip(without).map(|(with, without)| p50(with) - p50(without)));
    println!("FIGURE {name}: ratio by rate = {}", by_rate.format(3));
    println!("FIGURE {name}: ratio by CPU second = {}", by_cpu.format(3));
    println!("FIGURE {name}: added p50, us = {}", added.format(0));
    Comparison { by_rate: by_rate.median, by_cpu: by_cpu.median, added_us: added.median }
}

async fn start(program: PathBuf) -> DevCluster {
    let cluster = DevCluster::start_release(&ReleaseOptions::new(&program)).await;
    let _: Value = target(&cluster)
        .post_json("/v1/keys", &json!({"name": "bench", "algorithm": "aes-256-gcm"}))
        .await;
    cluster
}

fn encrypt(target: &LoadTarget) -> Workload {
    Workload::same(target, "/v1/keys/bench/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}))
}

fn round_duration() -> Duration {
    Duration::from_secs_f64(env_or("BENCH_SECONDS", 1.0))
}
