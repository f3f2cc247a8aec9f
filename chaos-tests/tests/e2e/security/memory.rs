//! Tests that unwrapped keys exist only in the locked memory of nodes that serve with them, and are
//! erased once they may no longer be used.
//!
//! The test obtains the plaintext keys by unwrapping them with a copy of an HSM token, then
//! searches all memory of the node processes.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::memory::{ExitTrap, Hit, search};
use tokio::time::{Instant, sleep};
use wire::{Algorithm, CreateKey, HsmState, KeyState, ScheduleDestruction, ServeOn, SettingsPatch};

use crate::e2e::security::secrets::{extract_keys, use_key};
use crate::e2e::support::{figure, size, until_status};

/// How long a node may take to erase a key from memory.
const ERASE_TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_erased_from_memory() {
    check_erasure(Hsm::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_erased_from_memory_on_softhsm() {
    check_erasure(Hsm::SoftHsm).await;
}

async fn check_erasure(hsm: Hsm) {
    let count = size("CHAOS_KEYS", 12);
    let options = ClusterOptions { hsm, ..ClusterOptions::three_nodes() };
    let mut cluster = DevCluster::bootstrap(&options).await;
    let client = cluster.client();
    let algorithms = [Algorithm::Aes256Gcm, Algorithm::ChaCha20Poly1305];
    let mut created = Vec::new();
    for number in 0..count {
        let algorithm = Some(algorithms[number % 2]);
        let create = CreateKey { name: format!("key-{number}"), algorithm, ..CreateKey::default() };
        created.push(client.create_key(&create).await.expect("created"));
    }
    let leader = cluster.leader().await;
    use_all(&cluster, leader, &created).await;
    let keys: Vec<Vec<u8>> = {
        let extracted = extract_keys(&cluster, &created).await;
        created.iter().map(|key| key_of(&extracted, &key.name)).collect()
    };

    // Positive control: the search must find every key in the leader's locked memory.
    let hits = find_keys(&cluster, leader, &keys);
    for (number, key) in created.iter().enumerate() {
        let key_hits: Vec<_> = hits.iter().filter(|hit| hit.pattern == number).collect();
        assert!(key_hits.iter().any(|hit| hit.guarded), "{} is not in locked memory", key.name);
    }
    let stray = hits.iter().filter(|hit| !hit.guarded).count();
    figure("keys found in the leader's memory, all of them in the vault", keys.len());
    figure("copies found outside the vault", stray);
    assert_eq!(stray, 0, "{hits:?}");
    for other in (0..3).filter(|node| *node != leader) {
        assert!(find_keys(&cluster, other, &keys).is_empty(), "a follower has keys in its memory");
    }

    let disabled = &created[0];
    let version = &created[1];
    let destroyed = &created[2];
    client.disable_key(&disabled.name).await.expect("disabled");
    client.disable_version(&version.name, 1).await.expect("disabled");
    let soon = ScheduleDestruction::default();
    client.schedule_destruction(&destroyed.name, &soon).await.expect("scheduled");
    await_erased(&cluster, leader, &keys[..3], "after they were forbidden").await;
    assert_eq!(find_keys(&cluster, leader, &keys[3..]).len(), count - 3, "the others stay");

    // Send requests to disable a key, and drop each after a slightly longer delay. If the request
    // commits, the leader must erase the key from memory even though the client has disconnected.
    let leader_client = cluster.direct(leader);
    for key in &created[3..] {
        let mut cancel_after = Duration::ZERO;
        while leader_client.key(&key.name).await.expect("the key exists").state == KeyState::Enabled
        {
            cancel_after += Duration::from_micros(100);
            let started = Instant::now();
            // Busy-wait, because Tokio's timers have only millisecond resolution.
            let hung_up = async {
                while started.elapsed() < cancel_after {
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                _ = leader_client.disable_key(&key.name) => {}
                () = hung_up => {}
            }
        }
    }
    await_erased(&cluster, leader, &keys, "after their callers hung up").await;
    for key in &created[3..] {
        client.enable_key(&key.name).await.expect("enabled");
    }
    use_all(&cluster, leader, &created[3..]).await;

    let next = (leader + 1) % 3;
    cluster.make_leader(next).await;
    await_erased(&cluster, leader, &keys, "after its step-down").await;

    let left = &created[3..];
    use_all(&cluster, next, left).await;
    assert_eq!(find_keys(&cluster, next, &keys).len(), left.len());
    let folder = tempfile::tempdir().expect("a folder");
    let process_id = cluster.nodes[next].process_id;
    let mut end = ExitTrap::watch(process_id, folder.path());
    cluster.terminate(next);
    tokio::task::block_in_place(|| end.wait());
    let planted = cluster.nodes[next].config.to_string_lossy().into_owned().into_bytes();
    let mut patterns = keys.clone();
    patterns.push(planted);
    let hits = search(process_id, &patterns).expect("the read succeeds");
    end.release();
    let (canaries, matches): (Vec<_>, Vec<_>) = hits.iter().partition(|hit| hit.pattern == count);
    assert!(!canaries.is_empty(), "the search missed the canary");
    assert!(matches.is_empty(), "keys are left at the end of the process: {matches:?}");
    figure(
        "keys found after disable, after step-down and at the end of the process",
        matches.len(),
    );
    cluster.restart(next).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_erases_keys_when_it_may_no_longer_use_them() {
    let mut cluster = DevCluster::bootstrap(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    let create = CreateKey { name: "k".into(), ..CreateKey::default() };
    let created = [client.create_key(&create).await.expect("created")];
    let keys = [key_of(&extract_keys(&cluster, &created).await, "k")];
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let serve_on = async |nodes| {
        let patch = SettingsPatch { serve_on: wire::Patch::Set(nodes), ..SettingsPatch::default() };
        client.update_settings(&patch).await.expect("set");
    };
    let load_key = async |cluster: &DevCluster| {
        serve_on(ServeOn::Any).await;
        cluster.await_caught_up().await;
        use_all(cluster, follower, &created).await;
        let hits = find_keys(cluster, follower, &keys);
        assert!(!hits.is_empty() && hits.iter().all(|hit| hit.guarded), "{hits:?}");
    };

    load_key(&cluster).await;
    serve_on(ServeOn::Leader).await;
    await_erased(&cluster, follower, &keys, "after `serve_on` became `leader`").await;

    load_key(&cluster).await;
    client.disable_key("k").await.expect("disabled");
    await_erased(&cluster, follower, &keys, "after a disable").await;
    client.enable_key("k").await.expect("enabled");

    load_key(&cluster).await;
    cluster.kill(other);
    cluster.kill(leader);
    await_erased(&cluster, follower, &keys, "after the leader was lost").await;
}

/// The cluster has one node, so that a change of leader cannot be what erases the key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_erased_when_the_hsm_fails() {
    let options = ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::default() };
    let cluster = DevCluster::bootstrap(&options).await;
    let create = CreateKey { name: "k".into(), ..CreateKey::default() };
    let created = [cluster.client().create_key(&create).await.expect("created")];
    let keys = [key_of(&extract_keys(&cluster, &created).await, "k")];
    use_all(&cluster, 0, &created).await;
    assert!(!find_keys(&cluster, 0, &keys).is_empty(), "the search missed the cached key");

    let tokens = &cluster.nodes[0].hsm.as_ref().expect("the node uses SoftHSM").tokens_dir;
    std::fs::rename(tokens, tokens.with_extension("removed")).expect("the folder exists");
    until_status(&cluster, "the node notices the failure", Duration::from_secs(40), |status| {
        status.nodes[0].hsm.as_ref().is_some_and(|hsm| hsm.state == HsmState::Unhealthy)
    })
    .await;
    await_erased(&cluster, 0, &keys, "after the HSM failed").await;
}

async fn use_all(cluster: &DevCluster, node: usize, keys: &[wire::Key]) {
    for key in keys {
        use_key(&cluster.direct(node), &key.name, b"what a caller says").await;
    }
}

fn key_of(extracted: &[(String, Vec<u8>)], name: &str) -> Vec<u8> {
    let description = format!("{name} version 1");
    let matches = extracted.iter().find(|(known, _)| *known == description);
    matches.expect("every key was learned").1.clone()
}

fn find_keys(cluster: &DevCluster, node: usize, keys: &[Vec<u8>]) -> Vec<Hit> {
    search(cluster.nodes[node].process_id, keys).expect("its memory can be read")
}

async fn await_erased(cluster: &DevCluster, node: usize, keys: &[Vec<u8>], when: &str) {
    let deadline = Instant::now() + ERASE_TIMEOUT;
    loop {
        let matches = find_keys(cluster, node, keys);
        if matches.is_empty() {
            return;
        }
        assert!(Instant::now() < deadline, "keys are left {when}: {matches:?}");
        sleep(Duration::from_millis(50)).await;
    }
}
