//! Measures the CPU time that the leader and the followers spend on a request, with the `serve_on`
//! setting at `leader` and at `any`, and projects the throughput of separate machines from it.
//!
//! Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_ROUNDS`. With seven rounds or
//! more, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, set_serve_on, target};
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::projection::RoleCosts;
use benches::report::{Spread, micros_per_request, rate, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::{Bytes64, ServeOn};

const CONNECTIONS: usize = 64;
const FULL_SIZE_ROUNDS: usize = 7;

/// The rounds of one operation.
#[derive(Default)]
struct Rounds {
    /// Callers on the leader. The followers then only replicate.
    direct: Vec<RoundResult>,
    /// Callers on the followers, with `serve_on = leader`.
    forwarded: Vec<RoundResult>,
    /// Callers on the followers, with `serve_on = any`.
    computed: Vec<RoundResult>,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let leader = cluster.leader().await;
    let at_leader = target(&cluster).only(leader);
    let mut at_followers = target(&cluster);
    at_followers.addresses.remove(leader);
    let bytes = Bytes64(vec![7; 64]);
    let operations = [
        ("encrypt", "aes-256-gcm", json!({"plaintext": bytes}), 0.5, "encrypt: at most 0.5"),
        ("sign", "rsa-2048", json!({"message": bytes}), 0.1, "sign: at most 0.1"),
    ];
    let rounds = env_or("BENCH_ROUNDS", 1);
    let mut thresholds = Vec::new();
    for (operation, algorithm, body, ratio_max, threshold) in operations {
        let mut key = json!({"name": operation, "algorithm": algorithm});
        if operation == "sign" {
            key["purpose"] = "sign_verify".into();
        }
        let _: Value = at_leader.post_json("/v1/keys", &key).await;
        let load = Workload::same(&at_leader, &format!("/v1/keys/{operation}/{operation}"), &body);
        let mut measured = Rounds::default();
        for round in 0..rounds {
            eprintln!("{operation}: round {} of {rounds}", round + 1);
            measured.direct.push(measure(&cluster, ServeOn::Leader, &at_leader, &load).await);
            measured.forwarded.push(measure(&cluster, ServeOn::Leader, &at_followers, &load).await);
            measured.computed.push(measure(&cluster, ServeOn::Any, &at_followers, &load).await);
        }
        let ratio = print_figures(&format!("{operation} with {algorithm}"), &measured, leader);
        thresholds.push((threshold, ratio <= ratio_max));
    }
    assert_eq!(cluster.leader().await, leader, "the leader changed, so the rounds differ");
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

async fn measure(
    cluster: &DevCluster,
    serve_on: ServeOn,
    target: &LoadTarget,
    load: &Workload,
) -> RoundResult {
    set_serve_on(cluster, serve_on).await;
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    target.drive(load, Pacing::Closed, CONNECTIONS, duration).await
}

/// Prints the figures of one operation. Returns the leader's CPU time under `any`, as a fraction of
/// that under `leader`.
fn print_figures(operation: &str, rounds: &Rounds, leader: usize) -> f64 {
    let on_leader = |round: &RoundResult| micros_per_request(round, round.server_cpu[leader]);
    let on_followers = |round: &RoundResult| {
        micros_per_request(round, round.server_cpu.iter().sum::<f64>() - round.server_cpu[leader])
    };
    let median = |rounds: &[RoundResult], figure: &dyn Fn(&RoundResult) -> f64| {
        Spread::of(rounds.iter().map(figure)).median
    };
    let Rounds { direct, forwarded, computed } = rounds;
    for (name, rounds) in [("direct", direct), ("leader", forwarded), ("any", computed)] {
        println!(
            "FIGURE {operation}, {name}: requests/s, CPU us on the leader, on both followers = \
             {:.0}, {:.0}, {:.0}",
            median(rounds, &rate),
            median(rounds, &on_leader),
            median(rounds, &on_followers),
        );
    }
    let replica = median(direct, &on_followers) / 2.0;
    for (mode, rounds) in [(ServeOn::Leader, forwarded), (ServeOn::Any, computed)] {
        let receiver = (median(rounds, &on_followers) - 2.0 * replica).max(0.0);
        let costs = RoleCosts { leader: median(rounds, &on_leader), receiver, replica };
        let [three, five, seven] = [3, 5, 7].map(|nodes| costs.projected_rate(nodes));
        println!(
            "FIGURE {operation}, {mode}: projected requests/s per core on 3, 5, 7 machines = \
             {three:.0}, {five:.0}, {seven:.0}"
        );
    }
    let ratio = Spread::from_ratios(computed, forwarded, on_leader);
    println!("FIGURE {operation}: leader's CPU time, any to leader = {}", ratio.format(3));
    ratio.median
}
