//! Checks that the outside world cannot slow or fill the audit log: measures the cost of
//! unreachable webhooks, and how many audit records a flood of unauthenticated requests produces.
//!
//! Configure it with `BENCH_OUTAGE_SECONDS` and `BENCH_FLOOD_SECONDS`. A missed threshold fails the
//! run.

use std::net::TcpListener;
use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, Workload};
use benches::report::{Spread, ThresholdResult, rate, report_thresholds, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::Bytes64;

const CONNECTIONS: usize = 64;

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    report_thresholds(&[measure_dead_webhook_cost().await, flood().await], true)
}

/// Measures the slowdown from two dead audit webhooks: one never responds, and the other refuses
/// connections.
async fn measure_dead_webhook_cost() -> ThresholdResult {
    // Start two fresh clusters, so that the webhooks are the only difference.
    let with = start().await;
    let without = start().await;
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let refusing = tokio::net::TcpSocket::new_v4().expect("a socket");
    refusing.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    for address in [silent.local_addr(), refusing.local_addr()] {
        let url = format!("http://{}", address.expect("the socket is bound"));
        let sink = json!({"kind": "webhook", "options": {"url": url, "secret": "s"}});
        let _: Value = target(&with).post_json("/v1/audit/sinks", &sink).await;
    }
    let targets = [target(&with), target(&without)];
    let mut measured = [Vec::new(), Vec::new()];
    let rounds = env_or("BENCH_OUTAGE_SECONDS", 1);
    for round in 0..rounds {
        eprintln!("round {} of {rounds}", round + 1);
        for side in [round % 2, 1 - round % 2] {
            let target = &targets[side];
            let second = Duration::from_secs(1);
            measured[side]
                .push(target.drive(&encrypt(target), Pacing::Closed, CONNECTIONS, second).await);
        }
    }
    let by_rate = Spread::from_ratios(&measured[0], &measured[1], rate);
    let by_cpu = Spread::from_ratios(&measured[1], &measured[0], server_cpu_us);
    let sinks = with.client().sinks().await.expect("the node responds").sinks;
    println!("FIGURE dead webhooks: ratio by rate = {}", by_rate.format(3));
    println!("FIGURE dead webhooks: ratio by CPU second = {}", by_cpu.format(3));
    println!("FIGURE dead webhooks: undelivered audit leaves = {}", sinks[0].lag);
    ("dead webhooks: less than 5 %", by_rate.median.min(by_cpu.median) > 0.95)
}

async fn flood() -> ThresholdResult {
    let cluster = start().await;
    let unauthenticated = target(&cluster).unauthenticated();
    let seconds = env_or("BENCH_FLOOD_SECONDS", 2);
    let load = encrypt(&unauthenticated);
    let duration = Duration::from_secs(seconds);
    let round = unauthenticated.drive(&load, Pacing::Open(20_000), CONNECTIONS, duration).await;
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

async fn start() -> DevCluster {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "bench"})).await;
    cluster
}

fn encrypt(target: &LoadTarget) -> Workload {
    Workload::same(target, "/v1/keys/bench/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}))
}
