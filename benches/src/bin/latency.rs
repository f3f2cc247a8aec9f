//! Compares the latency and CPU time of a 64-byte encryption on three nodes with Vault's transit
//! engine, in alternating rounds. Also measures what an idle node uses.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `BENCH_IDLE_SECONDS`.
//! It draws `latency.svg` in the directory `BENCH_OUTPUT`, if that is set. With seven rounds or
//! more, a missed threshold fails the run.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use benches::chart::{LatencyPoint, LatencySeries, latency_chart};
use benches::cluster::{env_or, target};
use benches::cpu;
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::memory::process_resident_mib;
use benches::report::{
    Spread, ThresholdResult, median_ms, p99_ms, rate, report_thresholds, server_cpu_us,
};
use benches::vault::VaultServer;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::Bytes64;

const KEY: &str = "bench";
const CONNECTIONS: usize = 64;
const STEADY_RATES: [u32; 8] = [200, 1_000, 2_000, 3_000, 4_000, 6_000, 9_000, 12_000];
const FULL_SIZE_ROUNDS: usize = 7;

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Load {
    /// Closed loop: this many callers, each of which waits for a response before its next request.
    Callers(usize),
    /// Open loop: this many requests per second, however fast the server responds.
    Steady(u32),
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Callers(1) => f.write_str("1 caller"),
            Self::Callers(callers) => write!(f, "{callers} callers"),
            Self::Steady(rate) => write!(f, "steady {rate}/s"),
        }
    }
}

/// One of the two servers, and the rounds measured on it.
struct Subject {
    name: String,
    target: LoadTarget,
    workload: Workload,
    /// The highest steady rate to offer. Above a server's throughput its queue grows without bound,
    /// so the latency would only reflect the length of the round.
    rate_max: f64,
    rounds: BTreeMap<Load, Vec<RoundResult>>,
}

impl Subject {
    /// Warms the server up, and finds its throughput.
    async fn new(name: String, target: LoadTarget, path: &str) -> Self {
        let workload = Workload::same(&target, path, &json!({"plaintext": Bytes64(vec![7; 64])}));
        let warm_up = target.drive(&workload, Pacing::Closed, CONNECTIONS, round_duration()).await;
        Self { name, target, workload, rate_max: rate(&warm_up), rounds: BTreeMap::new() }
    }

    async fn measure(&mut self, load: Load) {
        let (pacing, connections) = match load {
            Load::Callers(callers) => (Pacing::Closed, callers),
            Load::Steady(rate) if f64::from(rate) > self.rate_max => return,
            Load::Steady(rate) => (Pacing::Open(rate), CONNECTIONS),
        };
        // Vault does not sync its audit file. Write it back now, so that this does not happen
        // during a measurement.
        rustix::fs::sync();
        let round = self.target.drive(&self.workload, pacing, connections, round_duration()).await;
        self.rounds.entry(load).or_default().push(round);
    }

    fn print_figures(&self) {
        for (load, rounds) in &self.rounds {
            let spread = |figure: fn(&RoundResult) -> f64| Spread::of(rounds.iter().map(figure));
            let label = format!("FIGURE {}, {load}", self.name);
            println!("{label}: median ms = {}", spread(median_ms).format(2));
            println!("{label}: p99 ms = {}", spread(p99_ms).format(1));
            println!("{label}: CPU us/request = {}", spread(server_cpu_us).format(0));
            if let Load::Callers(_) = load {
                println!("{label}: requests/s = {}", spread(rate).format(0));
            }
        }
    }

    fn series(&self) -> LatencySeries {
        let points = STEADY_RATES.into_iter().filter_map(|requests_per_second| {
            let rounds = self.rounds.get(&Load::Steady(requests_per_second))?;
            Some(LatencyPoint {
                requests_per_second,
                median_ms: Spread::of(rounds.iter().map(median_ms)).median,
                p99_ms: Spread::of(rounds.iter().map(p99_ms)).median,
            })
        });
        LatencySeries { name: self.name.clone(), points: points.collect() }
    }
}

// One thread is enough for the load, and leaves the servers more of the machine.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let leader = cluster.leader().await;
    let at_leader = target(&cluster).only(leader);
    let _: Value = at_leader.post_json("/v1/keys", &json!({"name": KEY})).await;
    let mut thresholds = Vec::from(measure_idle(&at_leader.processes).await);

    let vault = VaultServer::start(KEY).await;
    let vault_path = format!("/v1/transit/encrypt/{KEY}");
    let mut subjects = [
        Subject::new("Strongroom".into(), at_leader, &format!("/v1/keys/{KEY}/encrypt")).await,
        Subject::new(vault.name().await, vault.target(), &vault_path).await,
    ];
    let rounds = env_or("BENCH_ROUNDS", 1);
    for round in 0..rounds {
        eprintln!("round {} of {rounds}", round + 1);
        let loads = [Load::Callers(1), Load::Callers(CONNECTIONS)];
        for load in loads.into_iter().chain(STEADY_RATES.map(Load::Steady)) {
            for side in [round % 2, 1 - round % 2] {
                subjects[side].measure(load).await;
            }
        }
    }
    assert_eq!(cluster.leader().await, leader, "the leader changed, so the rounds differ");

    subjects.iter().for_each(Subject::print_figures);
    thresholds.extend(compare(&subjects));
    if let Some(folder) = std::env::var_os("BENCH_OUTPUT") {
        let title = "Latency of encrypting 64 bytes, up to each server's highest rate";
        let chart = latency_chart(title, &subjects.each_ref().map(Subject::series));
        std::fs::write(Path::new(&folder).join("latency.svg"), chart).expect("a writable folder");
    }
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

/// Measures the memory and CPU time of the node that uses most, while the cluster has no requests.
async fn measure_idle(nodes: &[u32]) -> [ThresholdResult; 2] {
    let seconds = env_or("BENCH_IDLE_SECONDS", 1.0);
    let before = cpu::seconds_of_each(nodes);
    tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
    let used = cpu::seconds_of_each(nodes).into_iter().zip(before).map(|(now, then)| now - then);
    let percent = 100.0 * Spread::of(used).max / seconds;
    let mib = nodes.iter().map(|node| process_resident_mib(*node).0).max().unwrap_or(0);
    println!("FIGURE idle node: resident MiB = {mib}");
    println!("FIGURE idle node: percent of a core = {percent:.1}");
    [("idle node: at most 80 MiB", mib <= 80), ("idle node: at most 1.5 % CPU", percent <= 1.5)]
}

/// Prints the ratios of our figures to Vault's, and checks them.
fn compare([ours, vault]: &[Subject; 2]) -> [ThresholdResult; 5] {
    let check = |name, limit, figure: fn(&RoundResult) -> f64, our_load, vault_load| {
        let rounds = ours.rounds.get(&our_load).zip(vault.rounds.get(&vault_load));
        let Some((ours, vault)) = rounds else { return (name, false) };
        let ratio = Spread::from_ratios(ours, vault, figure);
        println!("FIGURE {name} = {}", ratio.format(2));
        (name, ratio.median <= limit)
    };
    let (one, many) = (Load::Callers(1), Load::Callers(CONNECTIONS));
    let (low, high) = (Load::Steady(1_000), Load::Steady(6_000));
    [
        check("1 caller: median, at most 1.5 times Vault's", 1.5, median_ms, one, one),
        check("1,000/s: median, at most 2 times Vault's", 2.0, median_ms, low, low),
        check("6,000/s: median, at most 4 times Vault's at 1,000/s", 4.0, median_ms, high, low),
        check("64 callers: CPU time, at most 0.2 times Vault's", 0.2, server_cpu_us, many, many),
        check("64 callers: p99, at most 0.5 times Vault's", 0.5, p99_ms, many, many),
    ]
}

fn round_duration() -> Duration {
    Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5))
}
