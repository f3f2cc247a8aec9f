//! Compares three clusters: without a backup, with continuous backup to a bucket on this machine,
//! and with `backup_before_use` too. Then counts increments while no key changes.
//!
//! Configure it with `BENCH_NODES`, `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and
//! `COUNT_SECONDS`. With 5 or more rounds, a missed threshold fails the run. If `BENCH_PREVIOUS` names
//! a binary of 0.5.0 with the same Cargo profile, creating a key is also compared with that release.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benches::backup::{
    await_backup, create_kit, increment_sizes, set_backup_before_use, start_backup,
};
use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, Request, Workload};
use benches::report::{Spread, ThresholdResult, rate, report_thresholds, server_cpu_us};
use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use crypto::backup::Identities;
use serde_json::json;
use tokio::time::{Instant, sleep};

const SIDES: [&str; 3] = ["no backup", "continuous backup", "backup_before_use"];
const NO_BACKUP: usize = 0;
const CONTINUOUS: usize = 1;
const BEFORE_USE: usize = 2;
/// Each side that is compared, and its control.
const COMPARISONS: [(usize, usize); 3] =
    [(CONTINUOUS, NO_BACKUP), (BEFORE_USE, NO_BACKUP), (BEFORE_USE, CONTINUOUS)];
const CONNECTIONS: usize = 16;
const KEYS_PER_ROUND: usize = 10;
const ROUNDS_FULL: usize = 5;
/// Long enough that the usage counts of the last encryptions have reached an increment.
const SETTLE_TIME: Duration = Duration::from_secs(130);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1);
    let options = ClusterOptions { nodes: env_or("BENCH_NODES", 1), ..ClusterOptions::default() };
    let bucket = Bucket::start().await.expect("SeaweedFS starts");
    let mut clusters = Vec::new();
    let mut targets = Vec::new();
    for side in 0..SIDES.len() {
        let mut cluster = DevCluster::start(&options).await;
        create_kit(&cluster).await;
        if side != NO_BACKUP {
            start_backup(&mut cluster, &bucket, &side.to_string()).await;
            set_backup_before_use(&cluster, side == BEFORE_USE).await;
        }
        targets.push(target(&cluster).only(cluster.leader().await));
        clusters.push(cluster);
    }
    let mut thresholds =
        vec![compare_first_use(&targets, rounds).await, compare_encryption(&targets, rounds).await];
    if let Some(program) = std::env::var_os("BENCH_PREVIOUS").filter(|path| !path.is_empty()) {
        let previous = start_previous(program.into(), &options, &bucket).await;
        let sides = [&targets[BEFORE_USE], &target(&previous).only(previous.leader().await)];
        thresholds.push(compare_with_previous(sides, rounds).await);
    }
    await_backup(&clusters[BEFORE_USE]).await;
    thresholds.extend(count_increments(&bucket, &targets[BEFORE_USE]).await);
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}

/// Rotates the order of the sides, so that drift affects all alike.
fn order(round: usize) -> impl Iterator<Item = usize> {
    (0..SIDES.len()).map(move |place| (place + round) % SIDES.len())
}

fn encryption(target: &LoadTarget, key: usize) -> Request {
    let body = json!({"plaintext": wire::Bytes64(vec![7; 64])});
    Request::json(&target.token, &format!("/v1/keys/k{key}/encrypt"), &body)
}

/// Returns the milliseconds that it takes to create a key and encrypt with it.
async fn time_first_use(target: &LoadTarget, key: usize) -> f64 {
    let create = Request::json(&target.token, "/v1/keys", &json!({"name": format!("k{key}")}));
    let times = target.time_each([&create, &encryption(target, key)]).await;
    // An upload that continues in the background must not slow down the next side.
    sleep(Duration::from_millis(50)).await;
    times.iter().sum::<Duration>().as_secs_f64() * 1e3
}

/// Starts a cluster of 0.5.0 with `backup_before_use`. That release has no hybrid recipients.
async fn start_previous(program: PathBuf, options: &ClusterOptions, bucket: &Bucket) -> DevCluster {
    let mut cluster = DevCluster::bootstrap_with(program, options).await;
    create_kit(&cluster).await;
    let recipient = Identities::generate_classic().recipients()[0].to_string();
    let sections = bucket.node_config("previous").replace(&bucket.recipient, &recipient);
    for node in 0..cluster.nodes.len() {
        cluster.reconfigure(node, |config| config + &sections).await;
    }
    await_backup(&cluster).await;
    set_backup_before_use(&cluster, true).await;
    cluster
}

/// `sides` are this release and 0.5.0.
async fn compare_with_previous(sides: [&LoadTarget; 2], rounds: usize) -> ThresholdResult {
    let keys = rounds * KEYS_PER_ROUND;
    let mut extra_ms = Vec::new();
    for key in keys..2 * keys {
        let mut times_ms = [0.0; 2];
        for side in [key % 2, 1 - key % 2] {
            times_ms[side] = time_first_use(sides[side], key).await;
        }
        extra_ms.push(times_ms[0] - times_ms[1]);
    }
    let extra = Spread::of(extra_ms);
    println!(
        "FIGURE create and first use, backup_before_use minus 0.5.0: ms = {}",
        extra.format(1)
    );
    (
        "creating and first using a key takes at most 20 ms longer than in 0.5.0",
        extra.median <= 20.0,
    )
}

async fn compare_first_use(targets: &[LoadTarget], rounds: usize) -> ThresholdResult {
    let mut times_ms = SIDES.map(|_| Vec::new());
    for key in 0..rounds * KEYS_PER_ROUND {
        for side in order(key) {
            times_ms[side].push(time_first_use(&targets[side], key).await);
        }
    }
    for (side, times_ms) in SIDES.iter().zip(&times_ms) {
        println!(
            "FIGURE create and first use, {side}: ms = {}",
            Spread::of(times_ms.clone()).format(1)
        );
    }
    let extra_ms = COMPARISONS.map(|(side, control)| {
        let pairs = times_ms[side].iter().zip(&times_ms[control]);
        let extra = Spread::of(pairs.map(|(side, control)| side - control));
        println!(
            "FIGURE create and first use, {} minus {}: ms = {}",
            SIDES[side],
            SIDES[control],
            extra.format(1)
        );
        extra.median
    });
    (
        "creating and first using a key takes at most 100 ms longer",
        extra_ms.iter().all(|ms| *ms <= 100.0),
    )
}

async fn compare_encryption(targets: &[LoadTarget], rounds: usize) -> ThresholdResult {
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    let mut measured = SIDES.map(|_| Vec::new());
    for side in (0..rounds).flat_map(order) {
        let load = Workload::Same(encryption(&targets[side], 0));
        measured[side]
            .push(targets[side].drive(&load, Pacing::Closed, CONNECTIONS, duration).await);
    }
    let control = Spread::of(measured[NO_BACKUP].iter().map(rate));
    println!("FIGURE encrypt, no backup: requests/s = {}", control.format(0));
    let ratios = COMPARISONS.map(|(side, control)| {
        let subject = format!("encrypt, {} over {}", SIDES[side], SIDES[control]);
        let rates = Spread::from_ratios(&measured[side], &measured[control], rate);
        let cpu = Spread::from_ratios(&measured[side], &measured[control], server_cpu_us);
        println!("FIGURE {subject}: requests/s = {}", rates.format(2));
        println!("FIGURE {subject}: CPU per request = {}", cpu.format(2));
        rates.median
    });
    ("encryption keeps at least 95 % of its rate", ratios.iter().all(|ratio| *ratio >= 0.95))
}

/// Counts the increments of the cluster with `backup_before_use` while it encrypts, and then those
/// of the other cluster with a backup, which has been idle since before that.
async fn count_increments(bucket: &Bucket, busy: &LoadTarget) -> [ThresholdResult; 2] {
    let period = Duration::from_secs(env_or("COUNT_SECONDS", 1));
    let count = async |side: usize| increment_sizes(bucket, &side.to_string()).await.len() as u64;
    let encrypt_for = async |duration| {
        let started = Instant::now();
        let mut connection = busy.connect().await;
        while started.elapsed() < duration {
            connection.send(&encryption(busy, 0)).await;
            sleep(Duration::from_millis(10)).await;
        }
    };
    let settle_time = SETTLE_TIME.min(period);
    let busy_before = count(BEFORE_USE).await;
    encrypt_for(settle_time).await;
    let idle_before = count(CONTINUOUS).await;
    assert!(busy_before > 0 && idle_before > 0, "the creation of the keys wrote no increment");
    encrypt_for(period).await;
    let while_encrypting = count(BEFORE_USE).await - busy_before;
    let while_idle = count(CONTINUOUS).await - idle_before;
    let busy_seconds = (settle_time + period).as_secs();
    println!("FIGURE only encrypting: increments = {while_encrypting} in {busy_seconds} s");
    println!("FIGURE idle: increments = {while_idle} in {} s", period.as_secs());
    [
        (
            "encrypting writes at most one increment a minute",
            while_encrypting <= busy_seconds.div_ceil(60),
        ),
        ("an idle cluster writes no increment", while_idle == 0),
    ]
}
