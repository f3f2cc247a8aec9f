//! Repeatedly kills nodes under load. A third of the kills hit a node that is still starting.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use tokio::time::{Instant, sleep};

use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

/// To crash a node during start-up, the test kills it at most this many milliseconds after its
/// process starts or after it opens its Raft log.
const EARLY_MS: u64 = 60;
/// The minimum number of acknowledged writes between kills of serving nodes.
const CHANGES: usize = 5;
/// How many recent keys and ciphertexts the periodic data loss check covers. The final check covers
/// all.
const LATEST: usize = 50;
const KILLS_PER_CHECK: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_killed_again_and_again() {
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let kills = size("CHAOS_KILLS", 6);
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut load = Load::changes(&cluster, clients(4), seed);
    let started = Instant::now();

    let (mut early, mut in_recovery, mut leaders, mut lost_meanwhile) = (0, 0, 0, 0);
    let mut kill = 0;
    while kill < kills {
        let due = load.acknowledged.size().1 + CHANGES;
        until("writes succeed", Duration::from_mins(1), || load.acknowledged.size().1 >= due).await;
        let leader = cluster.leader().await;
        let node = if random.percent(30) { leader } else { random.index(cluster.nodes.len()) };
        leaders += usize::from(node == leader);
        cluster.kill(node);
        kill += 1;
        cluster.respawn(node).await;
        // Every third kill hits the node while it is starting.
        if kill % 3 == 2 && kill < kills {
            // Alternate between timing the kill from process start and from the start of log
            // recovery.
            if early % 2 == 1 {
                await_recovery(&cluster, node).await;
                in_recovery += 1;
            }
            sleep(Duration::from_millis(random.within(0..EARLY_MS))).await;
            cluster.kill(node);
            kill += 1;
            early += 1;
            cluster.respawn(node).await;
        }
        cluster.await_serving(node).await;
        if kill % KILLS_PER_CHECK < 2 {
            lost_meanwhile += count_lost(&cluster, &load, LATEST).await;
            println!("{kill} of {kills} kills after {} s", started.elapsed().as_secs());
        }
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let lost = lost_meanwhile + count_lost(&cluster, &load, 0).await;
    figure("kills", kill);
    figure("kills in the first 60 ms of a start", early);
    figure("of them counted from the start of the recovery", in_recovery);
    figure("kills of the leader", leaders);
    figure("keys acknowledged", load.acknowledged.size().0);
    figure("values acknowledged", load.acknowledged.size().1);
    figure("acknowledged and lost", lost);
    figure("time", format!("{} s", started.elapsed().as_secs()));
    check_history("kill-rounds", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
    assert_eq!(lost, 0, "acknowledged data must survive the kills");
    assert!(early * 3 + 3 >= kill, "a third of the kills come early: {early} of {kill}");
}

/// Waits until the node has opened its Raft log, which is the first step of recovery.
async fn await_recovery(cluster: &DevCluster, node: usize) {
    let replica = cluster.nodes[node].data_dir.join("replica");
    let deadline = Instant::now() + Duration::from_secs(30);
    while !cluster.has_open(node, &replica) {
        assert!(Instant::now() < deadline, "no recovery begins");
        sleep(Duration::from_millis(1)).await;
    }
}
