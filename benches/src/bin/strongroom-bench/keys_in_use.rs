//! Compares the rate of encryptions on three nodes with one key and with many keys in use.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `BENCH_KEYS`. It uses one
//! key, a tenth of the keys, and all of them. With 100,000 keys, a missed threshold fails the run.

use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::load::{Pacing, Request, Workload};
use benches::report::{Spread, rate, report_thresholds, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::json;
use wire::Bytes64;

const CONNECTIONS: usize = 64;
const FULL_SIZE_KEYS: usize = 100_000;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let keys: usize = env_or("BENCH_KEYS", 100);
    let mut cluster = DevCluster::bootstrap(&ClusterOptions::three_nodes()).await;
    for node in 0..cluster.nodes.len() {
        cluster
            .reconfigure(node, |config| format!("{config}\n[cache]\nkeys = {keys}\nage = \"1h\"\n"))
            .await;
    }
    let leader = cluster.leader().await;
    let target = target(&cluster).only(leader);
    let token = target.token.clone();
    target
        .send_all(keys, |key| {
            Request::json(&token, "/v1/keys", &json!({"name": format!("k{key}")}))
        })
        .await;
    let body = json!({"plaintext": Bytes64(vec![7; 64])});
    let encrypt =
        move |key: usize| Request::json(&token, &format!("/v1/keys/k{key}/encrypt"), &body);
    target.send_all(keys, &encrypt).await;

    // The first two are the same, so their ratio shows the noise.
    let counts = [1, 1, keys / 10, keys];
    let workloads = counts.map(|count| {
        let encrypt = encrypt.clone();
        let sent = AtomicUsize::new(0);
        // The strides spread the keys over the state, and keep consecutive requests apart.
        Workload::new(move |_| {
            encrypt(sent.fetch_add(1, Ordering::Relaxed) * 7_919 % count * (keys / count))
        })
    });
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    let rounds = env_or("BENCH_ROUNDS", 1);
    let mut results = counts.map(|_| Vec::new());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        for (workload, results) in workloads.iter().zip(&mut results) {
            results.push(target.drive(workload, Pacing::Closed, CONNECTIONS, duration).await);
        }
    }
    assert_eq!(cluster.leader().await, leader, "the leader changed, so the rounds differ");
    let [_, some, all] = [1, 2, 3].map(|subject| {
        let rounds = &results[subject];
        let count = counts[subject];
        let [requests, cpu] =
            [rate, server_cpu_us].map(|figure| Spread::of(rounds.iter().map(figure)).median);
        println!("FIGURE {count} keys: requests/s, CPU us on all nodes = {requests:.0}, {cpu:.0}");
        let ratio = Spread::from_ratios(rounds, &results[0], rate);
        println!("FIGURE {count} keys: rate relative to one key = {}", ratio.format(2));
        ratio.median
    });
    let thresholds = [
        ("a tenth of the keys: at least 0.75 of the rate", some >= 0.75),
        ("all keys: at least 0.6 of the rate", all >= 0.6),
    ];
    report_thresholds(&thresholds, keys >= FULL_SIZE_KEYS)
}
