//! Measures a replica with many keys: startup time, memory, disk usage, and write latency during
//! snapshots.
//!
//! Each phase runs in its own process, so that its memory is measured separately. Configure it with
//! `LARGE_KEYS`, `LARGE_ROTATIONS`, `LARGE_RATE` (creates per second during snapshots),
//! `LARGE_PAIRS`, `LARGE_IDLE_SECONDS` and `LARGE_DIR`; the defaults are small. Results are printed
//! as `FIGURE name = value`. With a million keys or more, a missed threshold fails the run.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use benches::child;
use benches::cluster::env_or;
use benches::memory::{disk_usage, resident_mib};
use benches::replica::{
    BenchNode, PeerDiscovery, begin_audit, commit_command, create_key, initialise, long_deadline,
    now, rotate_key, tick, version,
};
use benches::report::Spread;
use hdrhistogram::Histogram;
use model_types::NodeId;
use raft_store::Config;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

const WRITERS: u64 = 256;
const PHASE: &str = "phase";

#[derive(Clone)]
struct BenchParams {
    keys: u64,
    rotations: u64,
    rate: u32,
    pair_count: u64,
    idle: u64,
}

type Figures = BTreeMap<String, f64>;

pub(crate) fn main() -> ExitCode {
    let sizes = BenchParams {
        keys: env_or("LARGE_KEYS", 4_000),
        rotations: env_or("LARGE_ROTATIONS", 4_000),
        rate: env_or("LARGE_RATE", 500),
        pair_count: env_or("LARGE_PAIRS", 1),
        idle: env_or("LARGE_IDLE_SECONDS", 15),
    };
    let arguments: Vec<String> = child::arguments().collect();
    if let [marker, phase, dir] = &arguments[..]
        && marker == PHASE
    {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(run(phase, Path::new(dir), sizes));
        return ExitCode::SUCCESS;
    }
    orchestrate(&sizes)
}

fn orchestrate(sizes: &BenchParams) -> ExitCode {
    let configured_dir = std::env::var_os("LARGE_DIR").map(PathBuf::from);
    let temporary = tempfile::tempdir().expect("a directory");
    let dir = configured_dir.as_deref().unwrap_or(temporary.path());
    std::fs::create_dir_all(dir).expect("a directory");
    let mut figures = Figures::new();
    for phases in [&["fill"][..], &["open"], &["pairs"], &["lead", "learn"], &["rotate"]] {
        for leftover in ["n1.card", "n2.card", "digest"] {
            let _ = std::fs::remove_file(dir.join(leftover));
        }
        let children: Vec<_> = phases.iter().map(|phase| PhaseProcess::start(phase, dir)).collect();
        for child in children {
            figures.extend(child.figures());
        }
    }
    check_thresholds(sizes, &figures)
}

struct PhaseProcess(std::process::Child);

impl PhaseProcess {
    fn start(phase: &str, dir: &Path) -> Self {
        let mut command = child::command();
        command.args([PHASE, phase]).arg(dir).stdout(Stdio::piped());
        Self(command.spawn().expect("this program runs"))
    }

    fn figures(mut self) -> Figures {
        let mut figures = Figures::new();
        let stdout = self.0.stdout.take().expect("stdout is piped");
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            println!("{line}");
            let figure = line.strip_prefix("FIGURE ").and_then(|rest| rest.split_once(" = "));
            if let Some((name, value)) = figure {
                figures.insert(name.to_owned(), value.parse().expect("a figure is a number"));
            }
        }
        assert!(self.0.wait().expect("the child process exits").success(), "a phase failed");
        figures
    }
}

fn check_thresholds(sizes: &BenchParams, figures: &Figures) -> ExitCode {
    let peak = figures.iter().filter(|(name, _)| name.ends_with("_peak_mib"));
    let peak = peak.map(|(_, mib)| *mib).fold(0.0, f64::max);
    print_figure("peak_mib", peak);
    let thresholds = [
        ("open_seconds", 30.0),
        ("peak_mib", 550.0),
        ("snapshot_build_seconds", 60.0),
        ("snapshot_install_seconds", 60.0),
        ("p99_ratio_median", 3.0),
        ("disk_to_live_after_rotations", 4.0),
    ];
    let mut missed = 0;
    for (name, threshold) in thresholds {
        let value = if name == "peak_mib" { peak } else { figures[name] };
        let verdict = if value <= threshold { "holds" } else { "MISSED" };
        println!("{verdict}: {name} = {value:.2}, at most {threshold}");
        missed += u32::from(value > threshold);
    }
    if missed > 0 && sizes.keys >= 1_000_000 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn print_figure(name: &str, value: f64) {
    println!("FIGURE {name} = {value:.3}");
}

async fn run(phase: &str, dir: &Path, sizes: BenchParams) {
    let discovery = PeerDiscovery::at(dir);
    match phase {
        "fill" => fill(&discovery, &sizes).await,
        "open" => open(&discovery, &sizes).await,
        "pairs" => measure_snapshot_latency(&discovery, &sizes).await,
        "lead" => run_leader(&discovery, &sizes).await,
        "learn" => run_learner(&discovery, dir, &sizes).await,
        "rotate" => rotate(&discovery, &sizes).await,
        other => panic!("there is no phase {other}"),
    }
    let (_, peak) = resident_mib();
    print_figure(&format!("{phase}_peak_mib"), to_f64(peak));
}

/// Scales down the write-ahead log's segment size and the snapshot threshold for small benchmark
/// runs, so that they start new segment files and build snapshots as often as large runs.
fn scale_config(sizes: &BenchParams) -> impl FnOnce(&mut Config) + use<> {
    let keys = sizes.keys;
    move |config| {
        config.segment_bytes = (keys * 128).clamp(64 << 10, config.segment_bytes);
        config.snapshot_log_bytes = (keys * 64).min(config.snapshot_log_bytes);
    }
}

/// Returns a counter for numbering Raft commands, with a separate range for each benchmark phase.
/// The numbers must be unique because each command's ID is derived from its number.
fn numbers(phase: u64) -> AtomicU64 {
    AtomicU64::new(phase << 40)
}

fn next(numbers: &AtomicU64) -> u64 {
    numbers.fetch_add(1, Ordering::Relaxed)
}

async fn reopen(
    discovery: &PeerDiscovery,
    sizes: &BenchParams,
    phase: u64,
) -> (Arc<BenchNode>, AtomicU64, Duration) {
    let (node, elapsed) = BenchNode::start(discovery, 1, scale_config(sizes)).await;
    let deadline = long_deadline();
    while node.replica.barrier(deadline).await.is_err() {
        assert!(Instant::now() < deadline, "the replica did not become leader");
        sleep(Duration::from_millis(10)).await;
    }
    let numbers = numbers(phase);
    commit_command(&node, tick(next(&numbers))).await;
    (Arc::new(node), numbers, elapsed)
}

async fn close(node: Arc<BenchNode>) {
    Arc::into_inner(node).expect("all writers have finished").stop().await;
}

/// Commits `count` commands from `WRITERS` concurrent tasks, and returns the elapsed time.
async fn commit_concurrently(
    node: &Arc<BenchNode>,
    label: &'static str,
    count: u64,
    command: impl Fn(u64) -> model::Command + Send + Sync + 'static,
) -> Duration {
    let started_at = Instant::now();
    let command = Arc::new(command);
    let finished = Arc::new(AtomicU64::new(0));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let node = Arc::clone(node);
        let command = Arc::clone(&command);
        let finished = Arc::clone(&finished);
        writers.spawn(async move {
            for number in (writer..count).step_by(usize::try_from(WRITERS).expect("the count fits in usize")) {
                commit_command(&node, command(number)).await;
                let finished = finished.fetch_add(1, Ordering::Relaxed) + 1;
                if finished.is_multiple_of((count / 10).max(1)) {
                    let (resident, _) = resident_mib();
                    let disk = disk_usage(&node.dir) >> 20;
                    let status = node.replica.status();
                    let live = status.state_bytes >> 20;
                    let snapshot = status.snapshot_index;
                    let seconds = started_at.elapsed().as_secs_f64();
                    println!(
                        "{label}: {finished} of {count} after {seconds:.1} s, {resident} MiB resident, \
                         {disk} MiB on disk, {live} MiB live, snapshot at {snapshot}"
                    );
                }
            }
        });
    }
    while let Some(joined) = writers.join_next().await {
        joined.expect("the writer task succeeds");
    }
    started_at.elapsed()
}

async fn fill(discovery: &PeerDiscovery, sizes: &BenchParams) {
    let (node, _) = BenchNode::start(discovery, 1, scale_config(sizes)).await;
    node.replica.initialise().await.expect("the cluster bootstraps");
    for command in [initialise()].into_iter().chain(begin_audit()) {
        commit_command(&node, command).await;
    }
    let node = Arc::new(node);
    let elapsed =
        commit_concurrently(&node, "create", sizes.keys, |key| create_key(key, key)).await;
    let status = node.replica.status();
    print_figure("fill_seconds", elapsed.as_secs_f64());
    print_figure("fill_creates_per_second", to_f64(sizes.keys) / elapsed.as_secs_f64());
    print_figure("state_records", to_f64(status.state_records));
    print_figure("state_mib", to_f64(status.state_bytes) / 1_048_576.0);
    print_figure("fill_disk_to_live", disk_to_live(&node));
    close(node).await;
}

async fn open(discovery: &PeerDiscovery, sizes: &BenchParams) {
    let (node, numbers, elapsed) = reopen(discovery, sizes, 1).await;
    print_figure("open_seconds", elapsed.as_secs_f64());
    let (now_mib, peak_mib) = resident_mib();
    print_figure("opened_mib", to_f64(now_mib));
    print_figure("opening_peak_mib", to_f64(peak_mib));
    let reads = sizes.keys.min(20_000);
    let started_at = Instant::now();
    for number in 0..reads {
        let key = number.wrapping_mul(7919) % sizes.keys;
        let primary = node.replica.read(|view| version(view, key));
        assert!(primary.is_some(), "the key {key} is gone");
    }
    print_figure("read_key_us", started_at.elapsed().as_secs_f64() * 1e6 / to_f64(reads));
    // Startup may have begun a snapshot, which would be timed together with the next one.
    node.replica.snapshot(long_deadline()).await.expect("a snapshot");
    commit_command(&node, create_key(next(&numbers), sizes.keys + next(&numbers))).await;
    let started_at = Instant::now();
    node.replica.snapshot(long_deadline()).await.expect("a snapshot");
    print_figure("snapshot_build_seconds", started_at.elapsed().as_secs_f64());
    let (now_mib, _) = resident_mib();
    print_figure("after_snapshot_mib", to_f64(now_mib));
    print_figure("after_snapshot_disk_to_live", disk_to_live(&node));
    close(node).await;
}

/// Measures key creation latency at a fixed rate, alternately with and without a snapshot build.
async fn measure_snapshot_latency(discovery: &PeerDiscovery, sizes: &BenchParams) {
    let (node, numbers, _) = reopen(discovery, sizes, 2).await;
    let numbers = Arc::new(numbers);
    // Warm up the caches, which are cold after startup.
    load(&node, &numbers, sizes.rate, sleep(Duration::from_secs(2))).await;
    let mut p99 = [Vec::new(), Vec::new()];
    let mut p50 = [Vec::new(), Vec::new()];
    let mut seconds = Vec::new();
    for pair in 0..sizes.pair_count {
        let started_at = Instant::now();
        let building = async { node.replica.snapshot(long_deadline()).await.expect("a snapshot") };
        let with = load(&node, &numbers, sizes.rate, building).await;
        let elapsed = started_at.elapsed().max(Duration::from_secs(1));
        seconds.push(elapsed.as_secs_f64());
        sleep(Duration::from_secs(1)).await;
        let without = load(&node, &numbers, sizes.rate, sleep(elapsed)).await;
        for (side, latency) in [without, with].iter().enumerate() {
            p50[side].push(to_f64(latency.value_at_quantile(0.5)));
            p99[side].push(to_f64(latency.value_at_quantile(0.99)));
        }
        println!(
            "pair {pair}: p99 {} us without, {} us with a snapshot of {:.1} s",
            p99[0].last().expect("a latency was just recorded"),
            p99[1].last().expect("a latency was just recorded"),
            elapsed.as_secs_f64()
        );
        sleep(Duration::from_secs(1)).await;
    }
    let ratios = Spread::of(p99[1].iter().zip(&p99[0]).map(|(with, without)| with / without));
    for (name, values) in [
        ("p50_us", &p50[0]),
        ("p99_us", &p99[0]),
        ("p50_with_us", &p50[1]),
        ("p99_with_us", &p99[1]),
    ] {
        print_figure(name, Spread::of(values.iter().copied()).median);
    }
    print_figure("snapshot_under_load_seconds", Spread::of(seconds).median);
    print_figure("p99_ratio_median", ratios.median);
    print_figure("p99_ratio_min", ratios.min);
    print_figure("p99_ratio_max", ratios.max);
    close(node).await;
}

/// Creates keys at a fixed rate until `end` completes. Returns the latencies in microseconds,
/// measured from each request's scheduled time.
async fn load(
    node: &Arc<BenchNode>,
    numbers: &Arc<AtomicU64>,
    rate: u32,
    end: impl Future,
) -> Histogram<u64> {
    let mut ticks = interval(Duration::from_secs(1) / rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut creates = JoinSet::new();
    let mut latency = Histogram::new(3).expect("three digits are allowed");
    let mut end = std::pin::pin!(end);
    loop {
        tokio::select! {
            _ = &mut end => break,
            due = ticks.tick() => {
                let node = Arc::clone(node);
                let numbers = Arc::clone(numbers);
                creates.spawn(async move {
                    // Name the new key after the counter value. The counter starts above the
                    // numbers of the preloaded keys, so the name is unused.
                    let number = next(&numbers);
                    commit_command(&node, create_key(number, number)).await;
                    due.elapsed()
                });
            }
            Some(joined) = creates.join_next(), if !creates.is_empty() => {
                record(&mut latency, joined.expect("the key creation task succeeds"));
            }
        }
    }
    while let Some(joined) = creates.join_next().await {
        record(&mut latency, joined.expect("the key creation task succeeds"));
    }
    latency
}

fn record(latency: &mut Histogram<u64>, elapsed: Duration) {
    let us = u64::try_from(elapsed.as_micros()).expect("the latency fits in u64");
    latency.record(us).expect("the histogram resizes automatically");
}

async fn run_leader(discovery: &PeerDiscovery, sizes: &BenchParams) {
    let (node, numbers, _) = reopen(discovery, sizes, 3).await;
    discovery.await_node(2).await;
    let index = node.replica.status().applied_index;
    let started_at = Instant::now();
    let learner = NodeId(2);
    node.replica.add_learner(learner, long_deadline()).await.expect("the learner is added");
    await_match(&node, learner, index).await;
    print_figure("snapshot_install_seconds", started_at.elapsed().as_secs_f64());
    commit_command(&node, tick(next(&numbers))).await;
    let last = node.replica.status().applied_index;
    await_match(&node, learner, last).await;
    let digest =
        serde_json::to_string(&node.replica.status().state_digest).expect("the digest serializes");
    std::fs::write(node.dir.with_file_name("digest"), digest).expect("write succeeds");
    sleep(Duration::from_secs(1)).await;
    node.replica.remove(learner, long_deadline()).await.expect("the member is removed");
    close(node).await;
}

/// Waits until the leader reports that `member` has replicated the Raft log up to `index`.
async fn await_match(leader: &BenchNode, member: NodeId, index: u64) {
    let deadline = long_deadline();
    let matched = || leader.replica.status().replication.and_then(|all| all.get(&member).copied());
    while matched() < Some(index) {
        assert!(Instant::now() < deadline, "the learner did not catch up");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn run_learner(discovery: &PeerDiscovery, dir: &Path, sizes: &BenchParams) {
    let (node, _) = BenchNode::start(discovery, 2, scale_config(sizes)).await;
    discovery.await_node(1).await;
    let deadline = long_deadline();
    loop {
        let ours = serde_json::to_string(&node.replica.status().state_digest)
            .expect("the digest serializes");
        if std::fs::read_to_string(dir.join("digest")).is_ok_and(|digest| digest == ours) {
            break;
        }
        assert!(Instant::now() < deadline, "the learner's digest never matched the leader's");
        sleep(Duration::from_millis(5)).await;
    }
    assert!(node.replica.status().snapshot_index > 0, "the learner received no snapshot");
    node.stop().await;
}

async fn rotate(discovery: &PeerDiscovery, sizes: &BenchParams) {
    let (node, numbers, _) = reopen(discovery, sizes, 4).await;
    let keys = sizes.keys;
    // Visit the keys with a large stride, so that concurrent tasks rotate different keys. Of two
    // concurrent rotations of the same key, one would be rejected.
    let stride = (7919..8000).find(|stride| !keys.is_multiple_of(*stride));
    let stride = stride.expect("some stride does not divide the key count");
    let elapsed = commit_concurrently(&node, "rotate", sizes.rotations, move |number| {
        let from = u32::try_from(number / keys + 1).expect("the version fits in u32");
        rotate_key(next(&numbers), number.wrapping_mul(stride) % keys, from)
    })
    .await;
    print_figure("rotate_seconds", elapsed.as_secs_f64());
    print_figure("rotations_per_second", to_f64(sizes.rotations) / elapsed.as_secs_f64());
    print_figure("disk_to_live_at_the_end", disk_to_live(&node));
    let idle = Instant::now();
    let mut small_after = None;
    while idle.elapsed() < Duration::from_secs(sizes.idle) {
        sleep(Duration::from_secs(1)).await;
        let ratio = disk_to_live(&node);
        if ratio <= 4.0 {
            small_after.get_or_insert(idle.elapsed().as_secs_f64());
        } else {
            small_after = None;
        }
    }
    let status = node.replica.status();
    println!(
        "at {} (clock {}): {} MiB live",
        status.applied_index,
        now().0,
        status.state_bytes >> 20
    );
    for part in ["log", "state", "snapshots", "audit", "quarantine"] {
        println!("{part}: {} MiB", disk_usage(&node.dir.join(part)) >> 20);
    }
    print_figure("disk_to_live_after_rotations", disk_to_live(&node));
    print_figure("small_after_seconds", small_after.unwrap_or(f64::INFINITY));
    close(node).await;
}

fn disk_to_live(node: &BenchNode) -> f64 {
    to_f64(disk_usage(&node.dir)) / to_f64(node.replica.status().state_bytes)
}

#[expect(clippy::cast_precision_loss, reason = "these counts are far below 2^52")]
fn to_f64(count: u64) -> f64 {
    count as f64
}
