//! Compares one node with one Vault node, and three with three, in alternating rounds. Also
//! measures what an idle node uses.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_KEYS`,
//! `BENCH_SUSTAINED_SECONDS` and `BENCH_IDLE_SECONDS`. It draws `latency.svg` in the directory
//! `BENCH_OUTPUT`, if that is set. With seven rounds or more, a missed threshold fails the run.

mod subject;

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use benches::chart::latency_chart;
use benches::cluster::{env_or, target};
use benches::cpu;
use benches::load::RoundResult;
use benches::memory::process_resident_mib;
use benches::report::{
    Spread, ThresholdResult, median_ms, p99_ms, report_thresholds, server_cpu_us,
};
use benches::vault::VaultCluster;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};

use self::subject::{Api, CONNECTIONS, Load, Operation, STEADY_RATES, Subject};

const FULL_SIZE_ROUNDS: usize = 7;

// One thread is enough for the load, and leaves the servers more of the machine.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    println!("FIGURE disk sync: ms = {}", sync_ms().format(2));
    let rounds = env_or("BENCH_ROUNDS", 1);
    let thresholds = [compare(1, rounds).await, compare(3, rounds).await].concat();
    report_thresholds(&thresholds, rounds >= FULL_SIZE_ROUNDS)
}

/// Measures every operation on clusters of `nodes` nodes.
async fn compare(nodes: usize, rounds: usize) -> Vec<ThresholdResult> {
    let cluster = DevCluster::start(&ClusterOptions { nodes, ..ClusterOptions::default() }).await;
    let leader = cluster.leader().await;
    let at_leader = target(&cluster).only(leader);
    let mut thresholds = Vec::new();
    if nodes > 1 {
        thresholds.extend(measure_idle(&at_leader.processes).await);
    }
    let vault = VaultCluster::start(nodes).await;
    let many_keys = Operation::EncryptWithKeys(env_or("BENCH_KEYS", 100));
    for operation in [Operation::Encrypt, Operation::Sign, many_keys, Operation::Create] {
        let mut subjects = [
            Subject::new("Strongroom".into(), Api::Native, at_leader.clone(), operation).await,
            Subject::new(vault.name().await, Api::Vault, vault.target(), operation).await,
        ];
        let mut loads = vec![Load::Callers(1), Load::Callers(CONNECTIONS)];
        if operation == Operation::Encrypt {
            loads.extend(STEADY_RATES.map(Load::Steady));
        }
        let case = format!("{nodes} against {nodes}, {operation}");
        for round in 0..rounds {
            eprintln!("{case}: round {} of {rounds}", round + 1);
            for load in &loads {
                for side in [round % 2, 1 - round % 2] {
                    subjects[side].measure(*load).await;
                }
            }
        }
        print_figures(&case, &subjects);
        match (operation, nodes) {
            (Operation::Encrypt, 1) => thresholds.push((
                "one node: lower median than Vault at every load",
                is_faster(&subjects, |_| true),
            )),
            (Operation::Encrypt, _) => {
                thresholds.extend(check_cluster(&subjects).await);
                draw(&subjects);
            }
            _ => {}
        }
    }
    assert_eq!(cluster.leader().await, leader, "the leader changed, so the rounds differ");
    assert!(vault.is_first_node_active().await, "Vault's leader changed, so the rounds differ");
    thresholds
}

/// Returns the ratio of our figure to Vault's, or `None` if either cannot sustain the load.
fn ratio(
    [ours, vault]: &[Subject; 2],
    load: Load,
    figure: fn(&RoundResult) -> f64,
) -> Option<Spread> {
    Some(Spread::from_ratios(ours.rounds.get(&load)?, vault.rounds.get(&load)?, figure))
}

/// Whether our median is lower at each selected load that Vault can sustain.
fn is_faster(subjects: &[Subject; 2], is_selected: fn(&Load) -> bool) -> bool {
    let mut loads = subjects[1].rounds.keys().copied().filter(is_selected);
    loads.all(|load| ratio(subjects, load, median_ms).is_some_and(|ratio| ratio.median < 1.0))
}

fn print_figures(case: &str, subjects: &[Subject; 2]) {
    for subject in subjects {
        subject.print_figures(case);
    }
    for load in subjects[0].rounds.keys() {
        for (name, figure) in [("median", median_ms as fn(&_) -> _), ("CPU time", server_cpu_us)] {
            if let Some(ratio) = ratio(subjects, *load, figure) {
                println!("FIGURE {case}, {load}: {name} relative to Vault = {}", ratio.format(2));
            }
        }
    }
}

/// Checks the thresholds for encryptions on three nodes.
async fn check_cluster(subjects: &[Subject; 2]) -> [ThresholdResult; 5] {
    let is_within = |limit: f64, load: Load, figure: fn(&RoundResult) -> f64| {
        ratio(subjects, load, figure).is_some_and(|ratio| ratio.median <= limit)
    };
    let seconds = env_or("BENCH_SUSTAINED_SECONDS", 1.0);
    let sustained = subjects[0].sustain(Duration::from_secs_f64(seconds)).await;
    let median = median_ms(&sustained);
    let p99 = p99_ms(&sustained);
    println!("FIGURE 64 callers for {seconds} s: median and p99 ms = {median:.1}, {p99:.1}");
    let is_heavy = |load: &Load| matches!(load, Load::Steady(1_000..) | Load::Callers(CONNECTIONS));
    [
        ("1 caller: at most 1.15 times Vault", is_within(1.15, Load::Callers(1), median_ms)),
        ("200/s: at most 1.3 times Vault", is_within(1.3, Load::Steady(200), median_ms)),
        ("from 1,000/s: lower median than Vault", is_faster(subjects, is_heavy)),
        (
            "64 callers: a fifth of Vault's CPU time",
            is_within(0.2, Load::Callers(CONNECTIONS), server_cpu_us),
        ),
        ("64 callers: p99 at most 3 times the median", p99 <= 3.0 * median),
    ]
}

fn draw(subjects: &[Subject; 2]) {
    let Some(folder) = std::env::var_os("BENCH_OUTPUT") else { return };
    let title = "Latency of encrypting 64 bytes on three nodes, up to each cluster's highest rate";
    let chart = latency_chart(title, &subjects.each_ref().map(Subject::series));
    std::fs::write(Path::new(&folder).join("latency.svg"), chart).expect("a writable folder");
}

/// Times overwriting and syncing one page on the clusters' disk, as a commit does.
fn sync_ms() -> Spread {
    let file = tempfile::tempfile().expect("a temporary file");
    rustix::fs::sync();
    Spread::of((0..=u8::MAX).map(|byte| {
        let started = Instant::now();
        file.write_all_at(&[byte; 4096], 0).and_then(|()| file.sync_data()).expect("a sync");
        started.elapsed().as_secs_f64() * 1e3
    }))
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
