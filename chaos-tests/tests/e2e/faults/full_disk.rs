//! Fills the nodes' disks one after another, then frees the space and checks that the cluster
//! recovers.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::{Action, Outcome};
use chaos_tests::random::Random;
use chaos_tests::workload::{Caller, Load};
use tokio::time::{Instant, sleep};
use wire::StorageState;

use crate::e2e::faults::power::move_to_ext4;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

/// The free space, in MiB, at which a node considers its disk low but not yet full: between half
/// and all of the 512 MiB that it tries to keep free.
const LOW_MIB: u64 = 400;
const FULL_MIB: u64 = 100;
/// When the nodes' disks are full, a write must be rejected within this time instead of timing out.
const REJECTION_LIMIT: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_refuse_in_time_and_heal() {
    let seed = Random::seed();
    let rounds = size("CHAOS_ROUNDS", 1);
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let disks = move_to_ext4(&mut cluster).await;
    let mut load = Load::changes(&cluster, clients(4), seed);
    let mut caller = load.caller(&cluster, 1000);
    let mut healed = Vec::new();
    for round in 0..rounds {
        let target = load.acknowledged.size().1 + 20;
        until("writes succeed", Duration::from_mins(1), || load.acknowledged.size().1 >= target)
            .await;
        let key = format!("full-{round}");
        assert!(matches!(caller.create(0, &key).await, Outcome::Ok(_)));
        let (_, value) = caller.encrypt(0, &key, 64).await;
        let value = value.expect("it is enabled");

        // When the leader's disk runs low, another node takes over and writes continue.
        let first = cluster.leader().await;
        disks[first].limit_free_space(Some(LOW_MIB));
        let others: Vec<usize> = (0..3).filter(|node| *node != first).collect();
        let second = cluster.leader_among(&others).await;
        let third = others.into_iter().find(|node| *node != second).expect("three nodes");
        await_write_accepted(&cluster, &mut caller, second).await;

        // A follower with a full disk stays up, and the other two still form a quorum.
        disks[first].limit_free_space(Some(FULL_MIB));
        await_storage(&cluster, first, StorageState::Full).await;
        await_write_accepted(&cluster, &mut caller, second).await;

        // With a second disk low on space, no quorum can store new keys.
        disks[third].limit_free_space(Some(LOW_MIB));
        await_storage(&cluster, third, StorageState::Low).await;
        await_write_rejected(&mut caller, first).await;
        assert!(
            matches!(caller.decrypt(first, &value).await, Outcome::Ok(_)),
            "decrypts must work"
        );
        let disabled = caller.act(third, &key, Action::Disable).await;
        assert!(matches!(disabled, Outcome::Ok(_)), "revocations must work: {disabled:?}");

        // With all three disks full, reads still work.
        for disk in &disks {
            disk.limit_free_space(Some(FULL_MIB));
        }
        await_storage(&cluster, second, StorageState::Full).await;
        await_storage(&cluster, third, StorageState::Full).await;
        await_write_rejected(&mut caller, second).await;
        let read = caller.act(first, &key, Action::Describe).await;
        assert!(matches!(read, Outcome::Ok(_)), "reads must work: {read:?}");

        let started = Instant::now();
        for disk in &disks {
            disk.limit_free_space(None);
        }
        for node in 0..3 {
            await_write_accepted(&cluster, &mut caller, node).await;
        }
        healed.push(started.elapsed());
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let lost = count_lost(&cluster, &load, 0).await;
    let history = load.recorder.history();
    let rejections = history.0.iter().filter(|one| is_full(&one.outcome)).count();
    healed.sort();
    figure("rounds of full disks", rounds);
    figure("changes refused for a full disk", rejections);
    figure("keys acknowledged", load.acknowledged.size().0);
    figure("acknowledged and lost", lost);
    figure("room to the first change, worst", format!("{} ms", healed[rounds - 1].as_millis()));
    check_history("full-disk", seed, &history);
    assert_eq!(lost, 0);
    // All nodes must have survived without a restart.
    assert!((0..3).all(|node| cluster.is_running(node)), "a node has ended");
    drop(cluster);
}

fn is_full(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused(code) if code == "storage_full")
}

/// Waits until creating a key fails with `storage_full`, and checks that it fails quickly.
async fn await_write_rejected(caller: &mut Caller, node: usize) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let (started, name) = (Instant::now(), format!("no-room-{}", caller.random.next_u64()));
        let outcome = caller.create(node, &name).await;
        let elapsed = started.elapsed();
        if is_full(&outcome) {
            assert!(elapsed < REJECTION_LIMIT, "the rejection took {elapsed:?}");
            return;
        }
        assert!(Instant::now() < deadline, "the write is not rejected: {outcome:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn await_write_accepted(cluster: &DevCluster, caller: &mut Caller, node: usize) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let name = format!("room-{}", caller.random.next_u64());
        let outcome = caller.create(node, &name).await;
        if let Outcome::Ok(_) = outcome {
            return;
        }
        let status = cluster.client().cluster().await;
        assert!(Instant::now() < deadline, "the write is not accepted: {outcome:?}, {status:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn await_storage(cluster: &DevCluster, node: usize, state: StorageState) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let health = cluster.direct(node).health().await.expect("the node responds");
        if health.storage == Some(state) {
            return;
        }
        assert!(Instant::now() < deadline, "its disk is not {state}: {health:?}");
        sleep(Duration::from_millis(50)).await;
    }
}
