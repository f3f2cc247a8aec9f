//! Times the rewrapping of all keys in a KEK rotation.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::DevCluster;
use tokio::task::JoinSet;
use tokio::time::sleep;
use wire::{CreateKey, KekState, Patch, SettingsPatch};

const ROTATION_TIMEOUT: Duration = Duration::from_mins(10);

#[expect(clippy::cast_precision_loss, reason = "a count of blobs is far below 2^52")]
fn float(count: u64) -> f64 {
    count as f64
}

/// Creates the keys, and turns off the limit on the rewrap rate.
pub async fn prepare(cluster: &DevCluster, keys: usize) {
    let next = Arc::new(AtomicUsize::new(0));
    let mut callers = JoinSet::new();
    for _ in 0..32 {
        // Use a client that sends no idempotency keys, because the server allows each principal
        // only 10,000 per day and this loop may send more requests.
        let client = cluster.direct(0);
        let next = Arc::clone(&next);
        callers.spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= keys {
                    return;
                }
                let body = CreateKey { name: format!("k{number}"), ..CreateKey::default() };
                client.create_key(&body).await.expect("creation succeeds");
            }
        });
    }
    callers.join_all().await;
    let unlimited = SettingsPatch { rewrap_rate: Patch::Set(0), ..SettingsPatch::default() };
    cluster.client().update_settings(&unlimited).await.expect("the limit is off");
}

/// Rotates the KEK and returns the keys rewrapped per second, timed from the first observed
/// progress.
pub async fn rate(cluster: &DevCluster) -> f64 {
    let client = cluster.client();
    let before = client.cluster().await.expect("the node responds").kek.epoch;
    client.rotate_kek().await.expect("a rotation begins");
    let deadline = Instant::now() + ROTATION_TIMEOUT;
    let mut first = None;
    loop {
        let kek = client.cluster().await.expect("the node responds").kek;
        let now = Instant::now();
        assert!(now < deadline, "the rewrap timed out: {kek:?}");
        if kek.epoch > before && kek.rewrapped > 0 {
            let (started_at, initial_count) = *first.get_or_insert((now, kek.rewrapped));
            if kek.rewrapped == kek.total {
                let moved = kek.total - initial_count;
                assert!(moved * 2 > kek.total, "too few keys to measure a rate: {}", kek.total);
                await_retirement(cluster).await;
                return float(moved) / (now - started_at).as_secs_f64();
            }
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Waits until the old KEK is retired, so that the cleanup does not affect the next measurement.
async fn await_retirement(cluster: &DevCluster) {
    let deadline = Instant::now() + ROTATION_TIMEOUT;
    loop {
        let outgoing = cluster.status().await.kek.outgoing;
        let is_retired =
            outgoing.iter().all(|one| one.state == KekState::Retired && one.held_by.is_empty());
        if is_retired {
            return;
        }
        assert!(Instant::now() < deadline, "the old KEK was not retired in time: {outgoing:?}");
        sleep(Duration::from_millis(20)).await;
    }
}
