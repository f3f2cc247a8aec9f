//! Counts the instructions of a 64-byte encryption with callgrind, with tracing off and on.
//!
//! The thresholds apply to the tasks that serve the request and export its spans. The count for the
//! whole processes also includes commits and background work. It is larger, and too noisy for a
//! threshold of 1%, because it depends on the elapsed time and on how many requests share a commit.
//!
//! Configure it with `BENCH_REQUESTS` (per round), `BENCH_ROUNDS`, and `BENCH_BASELINE`, the path of
//! another server binary. `BENCH_NODES` selects one layout, 1 or 3. With 5 or more rounds, a missed
//! threshold fails the run.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use benches::callgrind::Callgrind;
use benches::cluster::{env_or, target};
use benches::load::{OpenConnection, Request};
use benches::report::{Spread, report_thresholds};
use chaos_tests::collector::Collector;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::Bytes64;

const CALLERS: u32 = 16;
const ROUNDS_FULL: usize = 5;
/// Rare heartbeats and long timeouts keep the slowed nodes from holding elections.
const RAFT: &str = "[raft]\nheartbeat = '3s'\nelection_min = '6s'\nelection_max = '8s'\n";
const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
/// Long enough for the last spans to be exported.
const EXPORT_WAIT: Duration = Duration::from_millis(300);
const MEASURES: [&str; 3] = ["request", "request with traceparent", "whole processes"];

const SERVE_CALLER: &str = "gateway::http::HttpServer::serve_connection";
const SERVE_PEER: &str = "strongroom::server::peer_router::PeerRouter::route";
const EXPORT_SPANS: &str = "outbound::traces::Collector::export";

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let baseline = std::env::var_os("BENCH_BASELINE").filter(|path| !path.is_empty());
    let mut thresholds = Vec::new();
    for (layout, nodes) in [("one node", 1), ("three nodes, forwarded", 3)] {
        if env_or("BENCH_NODES", nodes) != nodes {
            continue;
        }
        let run = async |side: &str, server: &Path, collector: Option<&Collector>| {
            let counts = measure(server, nodes, collector, rounds).await;
            for (name, count) in MEASURES.iter().zip(&counts) {
                println!("FIGURE {layout}, {side}, {name}: instructions = {}", count.format(0));
            }
            counts.map(|count| count.median)
        };
        let compare = |sides: &str, counts: [f64; 3], others: [f64; 3]| {
            [0, 1, 2].map(|place| {
                let ratio = counts[place] / others[place];
                println!("FIGURE {layout}, {sides}, {} = {ratio:.4}", MEASURES[place]);
                ratio
            })
        };
        let off = run("tracing off", &binary(), None).await;
        if let Some(baseline) = &baseline {
            // With a `traceparent`, the audit record is longer even if tracing is off.
            let [plain, ..] =
                compare("off over baseline", off, run("baseline", Path::new(baseline), None).await);
            thresholds.push(("tracing off adds at most 1% to the baseline", plain <= 1.01));
        }
        let collector = Collector::start().await.expect("a free port");
        let [plain, traced, _] =
            compare("sampled over off", run("1% sampled", &binary(), Some(&collector)).await, off);
        thresholds.push(("the collector received spans", !collector.spans().is_empty()));
        thresholds.push(("sampling 1% adds at most 3%", plain.max(traced) <= 1.03));
    }
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}

/// Returns each of [`MEASURES`] for one request, summed over the nodes.
async fn measure(
    server: &Path,
    nodes: usize,
    collector: Option<&Collector>,
    rounds: usize,
) -> [Spread; 3] {
    let mut callgrind = Callgrind::new(server).expect("the server binary exists");
    let cluster = start(&callgrind, nodes, collector, server != binary()).await;
    let leader = cluster.leader().await;
    let target = target(&cluster).only((leader + 1) % nodes);
    let body = json!({"plaintext": Bytes64(vec![7; 64])});
    let plain = Request::json(&target.token, "/v1/keys/k/encrypt", &body);
    let mut traced = plain.clone();
    traced.headers.push(("traceparent", TRACEPARENT.into()));
    let mut connections = Vec::new();
    for _ in 0..CALLERS {
        let mut connection = target.connect().await;
        // Only authenticated connections may stay idle.
        connection.send(&plain).await;
        connections.push(connection);
    }
    let each = env_or("BENCH_REQUESTS", 2000_u32).div_ceil(CALLERS);
    let mut run = async |request: &Request| {
        let load = async {
            let send_share = async |connection: &mut OpenConnection| {
                for _ in 0..each {
                    connection.send(request).await;
                }
            };
            join_all(connections.iter_mut().map(send_share)).await;
            tokio::time::sleep(EXPORT_WAIT).await;
        };
        let profile = callgrind.count(&target.processes, load).await;
        let tasks = [
            Some(SERVE_CALLER),
            (nodes > 1).then_some(SERVE_PEER),
            collector.and(Some(EXPORT_SPANS)),
        ];
        let in_tasks: f64 = tasks.into_iter().flatten().map(|task| profile.inclusive(task)).sum();
        [in_tasks, profile.total()].map(|count| count / f64::from(CALLERS * each))
    };
    let mut counts = [Vec::new(), Vec::new(), Vec::new()];
    for _ in 0..rounds {
        let [with_traceparent, _] = run(&traced).await;
        let [request, whole] = run(&plain).await;
        for (counts, count) in counts.iter_mut().zip([request, with_traceparent, whole]) {
            counts.push(count);
        }
    }
    counts.map(Spread::of)
}

async fn start(
    callgrind: &Callgrind,
    nodes: usize,
    collector: Option<&Collector>,
    is_baseline: bool,
) -> DevCluster {
    let options = ClusterOptions { nodes, ..ClusterOptions::default() };
    let mut cluster = DevCluster::bootstrap_with(callgrind.wrapper(), &options).await;
    let _: Value = target(&cluster).post_json("/v1/keys", &json!({"name": "k"})).await;
    for node in (0..nodes).rev() {
        if let Some(collector) = collector {
            cluster.nodes[node].environment = vec![
                ("OTEL_EXPORTER_OTLP_ENDPOINT".into(), collector.endpoint.clone().into()),
                ("OTEL_TRACES_SAMPLER".into(), "traceidratio".into()),
                ("OTEL_TRACES_SAMPLER_ARG".into(), "0.01".into()),
            ];
        }
        let config = &cluster.nodes[node].config;
        let text = std::fs::read_to_string(config).expect("a configuration");
        // Callgrind makes ordinary requests exceed the default threshold. Older servers have none.
        let text = if is_baseline {
            text
        } else {
            text.replace("[log]\n", "[log]\nslow_request = '1m'\n")
        };
        std::fs::write(config, text + RAFT).expect("written");
        cluster.kill(node);
        cluster.respawn(node).await;
    }
    for node in 0..nodes {
        cluster.await_serving(node).await;
    }
    cluster
}
