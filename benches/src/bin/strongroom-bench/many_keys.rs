//! Measures the time and the server's peak memory with very many keys: a start, the sorted listing
//! of a small namespace, a full backup, an increment, and a KEK rotation without a rate limit.
//!
//! The continuous backup stays on during the rotation. `MANY_KEYS` sets the number of keys. With ten
//! million keys or more, a missed threshold fails the run.

use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use benches::backup::{await_backup, create_kit, increment_sizes, set_backup_before_use};
use benches::cluster::{env_or, target};
use benches::generated_keys::{KeyAge, name, stop_and_add_keys};
use benches::memory::process_resident_mib;
use benches::report::report_thresholds;
use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use client::Request;
use model_types::Namespace;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use wire::{KekState, Patch, SettingsPatch};

const KEYS_FULL: usize = 10_000_000;
const SMALL_NAMESPACE_KEYS: usize = 1_000;
const LARGE_NAMESPACES: usize = 10;
const BACKUP_PREFIX: &str = "many";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);
const START_TIMEOUT: Duration = Duration::from_mins(15);
const ROTATION_TIMEOUT: Duration = Duration::from_hours(3);

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let keys: usize = env_or("MANY_KEYS", 200);
    let bucket = Bucket::start().await.expect("SeaweedFS starts");
    let options = ClusterOptions { hsm: Hsm::Embedded, ..ClusterOptions::default() };
    let mut cluster = DevCluster::start(&options).await;
    create_kit(&cluster).await;
    let unlimited = SettingsPatch { rewrap_rate: Patch::Set(0), ..SettingsPatch::default() };
    cluster.client().update_settings(&unlimited).await.expect("the limit is off");
    let small_keys = SMALL_NAMESPACE_KEYS.min(keys / 10);
    generate(&mut cluster, keys - small_keys, small_keys).await;

    // The first start is like one after a restore, and the second like one after a crash.
    start(&mut cluster, "first start to first encryption").await;
    cluster.kill(0);
    cluster.await_exit(0).await;
    let start_time = start(&mut cluster, "start to first encryption").await;

    measure(&cluster, "sorted listing", list_small_namespace(&cluster, small_keys)).await;

    cluster.reconfigure(0, |config| config + &bucket.node_config(BACKUP_PREFIX)).await;
    measure(&cluster, "full backup", await_backup(&cluster)).await;

    // With this setting, a rotation returns when its increment is stored.
    set_backup_before_use(&cluster, true).await;
    await_backup(&cluster).await;
    let earlier = increment_sizes(&bucket, BACKUP_PREFIX).await.len();
    Box::pin(measure(&cluster, "increment", rotate_key(&cluster))).await;
    let increments = increment_sizes(&bucket, BACKUP_PREFIX).await.len();
    assert!(increments > earlier, "the rotation returned before its increment was stored");

    measure(&cluster, "KEK rotation", rotate_kek(&cluster, keys)).await;

    let is_fast = start_time <= Duration::from_secs(30);
    report_thresholds(&[("a node serves within 30 s of its start", is_fast)], keys >= KEYS_FULL)
}

/// Stops the node, spreads `large_keys` over the large namespaces, and fills the namespace `small`.
async fn generate(cluster: &mut DevCluster, large_keys: usize, small_keys: usize) {
    let share = large_keys / LARGE_NAMESPACES;
    let mut counts = vec![(Namespace::default(), share + large_keys % LARGE_NAMESPACES)];
    let tenants = (1..LARGE_NAMESPACES).map(|number| (format!("tenant-{number}"), share));
    for (namespace, count) in tenants.chain([("small".to_owned(), small_keys)]) {
        let body = json!({"name": namespace});
        let _: Value = target(cluster).post_json("/v1/namespaces", &body).await;
        counts.push((Namespace::new(namespace).expect("a valid name"), count));
    }
    let started = Instant::now();
    stop_and_add_keys(cluster, &counts, KeyAge::Old).await;
    println!("generated {} keys in {:.1?}", large_keys + small_keys, started.elapsed());
}

/// Starts the stopped node, and returns how long it took to serve its first operation.
async fn start(cluster: &mut DevCluster, step: &str) -> Duration {
    rustix::fs::sync();
    let client = cluster.direct(0);
    let path = format!("/v1/keys/{}/encrypt", name(0));
    let body = json!({"plaintext": "aGVsbG8="});
    let started = Instant::now();
    cluster.respawn(0).await;
    let first_encryption = async {
        loop {
            let request = Request::usage(path.as_str()).json(&body).expect("the body serializes");
            let Err(error) = client.call::<Value>(request).await else { return };
            assert!(started.elapsed() < START_TIMEOUT, "{error}");
            sleep(POLL_INTERVAL).await;
        }
    };
    measure_since(started, cluster, step, first_encryption).await
}

async fn list_small_namespace(cluster: &DevCluster, keys: usize) {
    let request = Request::get("/v1/namespaces/small/keys?order_by=last_used&page_size=100");
    let page = cluster.client().call::<Value>(request).await.expect("the node lists keys").value;
    assert_eq!(page["keys"].as_array().map(Vec::len), Some(keys.min(100)));
}

async fn rotate_key(cluster: &DevCluster) {
    let path = format!("/v1/keys/{}/rotate", name(0));
    let _: Value = target(cluster).post_json(&path, &json!({})).await;
}

/// Returns when every key is wrapped under a new KEK.
async fn rotate_kek(cluster: &DevCluster, keys: usize) {
    let client = cluster.client();
    let before = cluster.status().await.kek.epoch;
    client.rotate_kek().await.expect("a rotation begins");
    let started = Instant::now();
    let mut reported = started;
    loop {
        // A busy node may miss a deadline, which must not end a long run.
        if let Ok(status) = client.cluster().await {
            let kek = status.kek;
            let is_replaced = kek.epoch > before && kek.state == KekState::Active;
            if is_replaced && kek.rewrapped >= kek.total.max(keys as u64) {
                return;
            }
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                println!("rewrapped {} of {} versions", kek.rewrapped, kek.total);
            }
        }
        assert!(started.elapsed() < ROTATION_TIMEOUT, "the KEK rotation timed out");
        sleep(POLL_INTERVAL * 10).await;
    }
}

async fn measure(cluster: &DevCluster, step: &str, work: impl Future<Output = ()>) {
    measure_since(Instant::now(), cluster, step, work).await;
}

/// Runs one step, prints its time and the server's peak memory during it, and returns the time.
async fn measure_since(
    started: Instant,
    cluster: &DevCluster,
    step: &str,
    work: impl Future<Output = ()>,
) -> Duration {
    let memory = || process_resident_mib(cluster.nodes[0].process_id);
    let (mut sampled_mib, earlier_peak_mib) = memory();
    let mut reported = started;
    let mut work = pin!(work);
    while timeout(POLL_INTERVAL, &mut work).await.is_err() {
        sampled_mib = sampled_mib.max(memory().0);
        if reported.elapsed() >= PROGRESS_INTERVAL {
            reported = Instant::now();
            println!("{step}: {:.0?} so far, up to {sampled_mib} MiB", started.elapsed());
        }
    }
    let time = started.elapsed();
    // The kernel's peak is exact, but describes this step only if the step raised it.
    let (resident_mib, peak_mib) = memory();
    let peak_mib =
        if peak_mib > earlier_peak_mib { peak_mib } else { sampled_mib.max(resident_mib) };
    println!("FIGURE {step}: s = {:.3}", time.as_secs_f64());
    println!("FIGURE {step}: peak MiB = {peak_mib}");
    time
}
