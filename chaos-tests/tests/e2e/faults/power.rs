//! Simulates a simultaneous power loss on all nodes under load. Each node has its own ext4 file
//! system.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::ext4::Ext4;
use chaos_tests::history::Outcome;
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use tokio::time::{Instant, sleep};

use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

/// The size of each node's file system. The image file is sparse.
const DISK_MIB: u64 = 4 << 10;
/// How many writes must be acknowledged in each round before the power is cut.
const CHANGES: usize = 150;
const MAX_EXTRA_DELAY: Duration = Duration::from_millis(700);
/// How many of the newest keys and ciphertexts are read back after each power loss. All of them are
/// read back at the end of the test.
const LATEST: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_power_fails_for_all_nodes_at_once() {
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let rounds = size("CHAOS_ROUNDS", 2);
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut disks = move_to_ext4(&mut cluster).await;
    let mut load = Load::changes(&cluster, clients(8), seed);

    let (mut lost_in_rounds, mut recoveries) = (0, Vec::new());
    for round in 1..=rounds {
        let due = load.acknowledged.size().1 + CHANGES;
        until("writes succeed", Duration::from_mins(2), || load.acknowledged.size().1 >= due).await;
        let longer = random.within(0..u64::try_from(MAX_EXTRA_DELAY.as_millis()).expect("short"));
        sleep(Duration::from_millis(longer)).await;

        Ext4::power_off(&disks);
        for node in 0..disks.len() {
            cluster.kill(node);
        }
        let acknowledged = load.acknowledged.size();
        for (node, disk) in disks.iter_mut().enumerate() {
            cluster.await_exit(node).await;
            disk.power_on();
        }
        let started = Instant::now();
        for node in 0..disks.len() {
            cluster.respawn(node).await;
        }
        for node in 0..disks.len() {
            cluster.await_serving(node).await;
        }
        first_change(&cluster, &load, round).await;
        recoveries.push(started.elapsed());
        let lost = count_lost(&cluster, &load, LATEST).await;
        lost_in_rounds += lost;
        println!(
            "round {round} of {rounds}: {} keys, {} values, lost {lost}, back after {} ms",
            acknowledged.0,
            acknowledged.1,
            recoveries[round - 1].as_millis()
        );
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let lost = count_lost(&cluster, &load, 0).await;
    recoveries.sort();
    figure("power losses of all nodes", rounds);
    figure("keys acknowledged", load.acknowledged.size().0);
    figure("values acknowledged", load.acknowledged.size().1);
    figure("acknowledged and lost", lost + lost_in_rounds);
    figure("torn ends of logs trimmed", trimmed(&cluster));
    let (median, worst) = (recoveries[recoveries.len() / 2], recoveries[recoveries.len() - 1]);
    figure("from power to the first change, median", format!("{} ms", median.as_millis()));
    figure("from power to the first change, worst", format!("{} ms", worst.as_millis()));
    check_history("power-loss", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
    assert_eq!(lost + lost_in_rounds, 0, "acknowledged data must survive a power loss");
    drop(cluster);
}

/// Moves each node's data directory onto its own ext4 file system.
pub(crate) async fn move_to_ext4(cluster: &mut DevCluster) -> Vec<Ext4> {
    let mut disks = Vec::new();
    for node in 0..cluster.nodes.len() {
        cluster.kill(node);
        cluster.await_exit(node).await;
        disks.push(Ext4::mount_at(&cluster.nodes[node].data_dir, DISK_MIB));
        cluster.restart(node).await;
    }
    disks
}

/// Waits until a write has succeeded through every node.
async fn first_change(cluster: &DevCluster, load: &Load, round: usize) {
    let caller = load.caller(cluster, 3000);
    for node in 0..cluster.nodes.len() {
        let deadline = Instant::now() + Duration::from_mins(1);
        let mut tried = 0;
        loop {
            tried += 1;
            let outcome = caller.create(node, &format!("back-{round}-{node}-{tried}")).await;
            if let Outcome::Ok(_) = outcome {
                break;
            }
            assert!(Instant::now() < deadline, "no change through node {node}: {outcome:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Counts the node starts that trimmed a torn write from the end of the Raft log.
fn trimmed(cluster: &DevCluster) -> usize {
    let logs = (0..cluster.nodes.len())
        .map(|node| std::fs::read_to_string(cluster.log_since_restart(node)).unwrap_or_default());
    let torn = |log: String| {
        log.lines()
            .filter_map(|line| line.split_once("trimmed_log_bytes: "))
            .filter(|(_, rest)| !rest.starts_with('0'))
            .count()
    };
    logs.map(torn).sum()
}
