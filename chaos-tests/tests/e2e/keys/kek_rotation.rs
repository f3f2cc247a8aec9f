//! Tests KEK rotation under load, including leader failures in each phase.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wire::{
    ClusterStatus, CreateKey, Decrypt, Encrypt, KekState, OutgoingEpoch, Patch, SettingsPatch,
};

use crate::e2e::support::{check_history, clients, count_lost, figure, size};

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The timeout for a KEK rotation. Rewrapping 100,000 keys at the default rate takes about two
/// minutes.
const ROTATION_TIMEOUT: Duration = Duration::from_mins(15);
/// The number of keys that clients use during the KEK rotation.
const ACTIVE_KEYS: usize = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_under_load_fails_no_request() {
    let keys = size("CHAOS_KEYS", 400);
    let rotations = size("CHAOS_ROTATIONS", 1);
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    create(&cluster, keys).await;
    // Limit how fast keys are rewrapped under the new KEK. With few keys, the rotation would
    // otherwise end before its effect on clients could be measured. A rate of 0 keeps the server's
    // default.
    let rate = size("CHAOS_REWRAP_RATE", 150);
    if rate > 0 {
        set_rate(&cluster, rate).await;
    }
    let operations = CryptoLoad::start(&cluster, clients(8));
    // How long to measure baseline throughput. It must be long enough to exclude warm-up effects.
    let quiet_for = Duration::from_secs(size("CHAOS_QUIET_SECONDS", 2) as u64);
    sleep(quiet_for / 2).await;

    let mut quiet = operations.during(sleep(quiet_for)).await;
    let mut busy = Throughput::default();
    for rotation in 1..=rotations {
        busy.add(operations.during(rotate(&cluster)).await);
        println!("rotation {rotation} of {rotations} after {:.0} s of them", busy.seconds);
        quiet.add(operations.during(sleep(quiet_for)).await);
    }
    let (done, failed) = operations.stop().await;
    let status = cluster.status().await;

    figure("keys", keys);
    figure("rotations", rotations);
    figure("seconds of a rotation", format!("{:.1}", busy.seconds / float(rotations)));
    figure("uses", done);
    figure("uses failed", failed.len());
    figure("uses a second, quiet", format!("{:.0}", quiet.rate()));
    figure("uses a second, while rotating", format!("{:.0}", busy.rate()));
    figure("of quiet", format!("{:.2}", busy.rate() / quiet.rate()));
    assert!(failed.is_empty(), "{} uses failed, the first: {}", failed.len(), failed[0]);
    assert_eq!(status.kek.rewrapped, status.kek.total, "{:?}", status.kek);
    let least = float(size("CHAOS_PERCENT_OF_QUIET", 0)) / 100.0;
    assert!(busy.rate() >= least * quiet.rate(), "less than {least} of quiet");
}

/// The phase of a KEK rotation in which the leader is killed.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum RotationPhase {
    Distributing,
    Activating,
    Rewrapping,
    Retiring,
    Destroying,
}

const PHASES: [RotationPhase; 5] = [
    RotationPhase::Distributing,
    RotationPhase::Activating,
    RotationPhase::Rewrapping,
    RotationPhase::Retiring,
    RotationPhase::Destroying,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_outlives_its_leader_at_every_moment() {
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let keys = size("CHAOS_KEYS", 100);
    let rounds = size("CHAOS_ROUNDS", PHASES.len());
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    create(&cluster, keys).await;
    // Slow down rewrapping, so that even a small rotation can be interrupted midway.
    set_rate(&cluster, size("CHAOS_REWRAP_RATE", 500)).await;
    let mut load = Load::changes(&cluster, clients(2), seed);
    let started = Instant::now();

    let mut phases_hit = BTreeMap::<(RotationPhase, &'static str), usize>::new();
    for round in 0..rounds {
        let phase = PHASES[round % PHASES.len()];
        let before = cluster.status().await.kek.epoch;
        let leader = cluster.leader().await;
        let observed = await_phase(&cluster, phase, before, &mut random).await;
        cluster.kill(leader);
        *phases_hit.entry((phase, observed)).or_default() += 1;
        // The new leader resumes the rotation unprompted, and the killed node catches up after its
        // restart.
        let during = cluster.leader().await;
        cluster.restart(leader).await;
        let status = await_rotation(&cluster, before).await;
        println!(
            "round {} of {rounds}: killed while {observed}, node {during} went on, epoch {} after {} s",
            round + 1,
            status.kek.epoch,
            started.elapsed().as_secs()
        );
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let status = await_rotation(&cluster, 0).await;
    let lost = count_lost(&cluster, &load, 0).await;
    let lost_before = unusable(&cluster, keys).await;
    figure("keys", keys);
    figure("leaders killed in the middle of a rotation", rounds);
    for ((phase, observed), count) in &phases_hit {
        figure(&format!("killed for {phase:?}, found {observed}"), count);
    }
    figure("acknowledged and lost", lost + lost_before);
    figure(
        "blobs under another epoch than the active one",
        status.kek.total - status.kek.rewrapped,
    );
    figure("time", format!("{} s", started.elapsed().as_secs()));
    check_history("kek-rotation", seed, &load.recorder.history());
    assert_eq!(lost + lost_before, 0, "acknowledged data must survive the rotations");
    let digests: Vec<_> =
        status.nodes.iter().filter_map(|node| node.state_digest.as_ref()).collect();
    for (one, other) in digests.iter().zip(digests.iter().skip(1)) {
        assert!(one.index != other.index || one.value == other.value, "{digests:?}");
    }
}

/// Starts a KEK rotation, waits until it reaches the given phase, and returns a description of the
/// observed state.
async fn await_phase(
    cluster: &DevCluster,
    phase: RotationPhase,
    before: u32,
    random: &mut Random,
) -> &'static str {
    let client = cluster.client();
    let request = tokio::spawn(async move { client.rotate_kek().await.map(drop) });
    if phase == RotationPhase::Distributing {
        // Generating, distributing and committing a KEK takes only tens of milliseconds, so use a
        // random delay instead of polling.
        sleep(Duration::from_millis(random.within(1..40))).await;
        return if request.is_finished() { "distributed" } else { "being made" };
    }
    let deadline = Instant::now() + ROTATION_TIMEOUT;
    loop {
        let status = cluster.status().await;
        let last = status.kek.outgoing.iter().rfind(|one| one.epoch >= before);
        let active = status.kek.epoch > before;
        let left = last.map_or(0, |one| one.versions);
        let total = status.kek.total.max(1);
        match phase {
            RotationPhase::Distributing => unreachable!("handled above"),
            RotationPhase::Activating if active => return "just active",
            RotationPhase::Rewrapping if active && left > 0 && left * 3 <= total * 2 => {
                return "blobs are moved";
            }
            RotationPhase::Retiring if active && left * 10 <= total => {
                sleep(Duration::from_millis(random.within(0..100))).await;
                return "the last blobs are moved";
            }
            RotationPhase::Destroying if active && left == 0 => {
                let is_in_an_hsm = last.is_some_and(|one| !one.held_by.is_empty());
                return if is_in_an_hsm { "slots destroy it" } else { "destroyed" };
            }
            RotationPhase::Activating
            | RotationPhase::Rewrapping
            | RotationPhase::Retiring
            | RotationPhase::Destroying => {}
        }
        assert!(Instant::now() < deadline, "no {phase:?}: {:?}", status.kek);
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until a KEK epoch newer than `before` is active, all keys are rewrapped under it, and
/// every running node's HSM has destroyed the older KEKs.
pub(crate) async fn await_rotation(cluster: &DevCluster, before: u32) -> ClusterStatus {
    let deadline = Instant::now() + ROTATION_TIMEOUT;
    let mut last = None;
    loop {
        if let Ok(status) = cluster.client().cluster().await {
            let alive: Vec<_> =
                cluster.alive().into_iter().map(|node| cluster.nodes[node].id).collect();
            let over = |one: &OutgoingEpoch| {
                one.versions == 0
                    && one.state == KekState::Retired
                    && !one.held_by.iter().any(|node| alive.contains(node))
            };
            let kek = &status.kek;
            if kek.epoch > before
                && kek.rewrapped == kek.total
                && !kek.absent.iter().any(|node| alive.contains(node))
                && kek.outgoing.iter().all(over)
            {
                return status;
            }
            last = Some(status.kek);
        }
        assert!(Instant::now() < deadline, "the rotation does not end: {last:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn rotate(cluster: &DevCluster) {
    let before = cluster.status().await.kek.epoch;
    cluster.client().rotate_kek().await.expect("a rotation begins");
    await_rotation(cluster, before).await;
}

async fn set_rate(cluster: &DevCluster, rate: usize) {
    let rate = Patch::Set(u32::try_from(rate).expect("a rate is small"));
    let patch = SettingsPatch { rewrap_rate: rate, ..SettingsPatch::default() };
    cluster.client().update_settings(&patch).await.expect("the rate is set");
}

fn name(number: usize) -> String {
    format!("rotated-{number}")
}

/// Creates `keys` keys concurrently.
async fn create(cluster: &DevCluster, keys: usize) {
    count_failures(cluster, keys, |client, number| async move {
        let body = CreateKey { name: name(number), ..CreateKey::default() };
        // A client pinned to one node does not retry, and so sends no idempotency keys. This avoids
        // the server's limit of 10,000 idempotency keys per principal per day.
        let client = client.pinned(number % client.addresses().len());
        client.create_key(&body).await.expect("it is created");
        true
    })
    .await;
}

/// Returns how many of the keys fail an encrypt and decrypt round trip.
async fn unusable(cluster: &DevCluster, keys: usize) -> usize {
    count_failures(cluster, keys, |client, number| async move {
        round_trip(&client, &name(number)).await.is_ok()
    })
    .await
}

/// Runs `work` concurrently for each number in `0..count`, and returns how many calls returned
/// `false`.
async fn count_failures<F, W>(cluster: &DevCluster, count: usize, work: F) -> usize
where
    F: Fn(client::Client, usize) -> W + Clone + Send + 'static,
    W: Future<Output = bool> + Send,
{
    let next = Arc::new(AtomicUsize::new(0));
    let mut workers = JoinSet::new();
    for _ in 0..16 {
        let client = cluster.client();
        let next = Arc::clone(&next);
        let work = work.clone();
        workers.spawn(async move {
            let mut bad = 0;
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return bad;
                }
                bad += usize::from(!work(client.clone(), number).await);
            }
        });
    }
    workers.join_all().await.into_iter().sum()
}

/// Encrypts and decrypts with the key, and checks the plaintext.
async fn round_trip(client: &client::Client, key: &str) -> Result<(), String> {
    let describe = |error: client::Error| error.to_string();
    let item = Encrypt {
        plaintext: b"plain".to_vec().into(),
        aad: Vec::new().into(),
        ..Encrypt::default()
    };
    let encrypted = client.encrypt(key, &item).await.map_err(describe)?;
    let item =
        Decrypt { ciphertext: encrypted.ciphertext, aad: Vec::new().into(), ..Decrypt::default() };
    let decrypted = client.decrypt(key, &item).await.map_err(describe)?;
    let same = decrypted.plaintext.expose(|bytes| bytes == b"plain");
    if same { Ok(()) } else { Err(format!("{key} decrypted to the wrong plaintext")) }
}

#[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
fn float(count: usize) -> f64 {
    count as f64
}

#[derive(Clone, Copy, Default)]
struct Throughput {
    operations: usize,
    seconds: f64,
}

impl Throughput {
    fn add(&mut self, other: Self) {
        self.operations += other.operations;
        self.seconds += other.seconds;
    }

    fn rate(&self) -> f64 {
        float(self.operations) / self.seconds
    }
}

/// Background clients that encrypt and decrypt in a loop, each against one node and without
/// retries.
struct CryptoLoad {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicUsize>,
    callers: JoinSet<Vec<String>>,
}

impl CryptoLoad {
    fn start(cluster: &DevCluster, callers: u32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        for number in 0..callers as usize {
            let client = cluster.direct(number % cluster.nodes.len());
            let stop = Arc::clone(&stop);
            let done = Arc::clone(&done);
            running.spawn(async move {
                let mut failed = Vec::new();
                let mut key = number;
                while !stop.load(Ordering::Relaxed) {
                    key = (key + 1) % ACTIVE_KEYS;
                    match round_trip(&client, &name(key)).await {
                        Ok(()) => drop(done.fetch_add(2, Ordering::Relaxed)),
                        Err(error) => failed.push(error),
                    }
                }
                failed
            });
        }
        Self { stop, done, callers: running }
    }

    async fn during(&self, work: impl Future<Output = ()>) -> Throughput {
        let started = Instant::now();
        let before = self.done.load(Ordering::Relaxed);
        work.await;
        let operations = self.done.load(Ordering::Relaxed) - before;
        Throughput { operations, seconds: started.elapsed().as_secs_f64() }
    }

    async fn stop(self) -> (usize, Vec<String>) {
        self.stop.store(true, Ordering::Relaxed);
        let failed = self.callers.join_all().await.concat();
        (self.done.load(Ordering::Relaxed), failed)
    }
}
