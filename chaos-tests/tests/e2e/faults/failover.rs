//! Repeatedly kills the leader while clients create keys and encrypt through every node.

use std::sync::Arc;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::Outcome;
use chaos_tests::random::Random;
use chaos_tests::workload::{Caller, Load, LoadSize, Value};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

/// The median failover time is checked against its limit only if the test measured at least this
/// many failovers, as it does under `cargo xtask measure`.
const MEDIAN_MIN_SAMPLES: usize = 20;
const MEDIAN_MAX: Duration = Duration::from_secs(1);
const WORST_MAX: Duration = Duration::from_millis(2500);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_is_killed_under_load() {
    let seed = Random::seed();
    let kills = size("CHAOS_KILLS", 3);
    let load_size = LoadSize { keys: size("CHAOS_KEYS", 40), values: size("CHAOS_VALUES", 400) };
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut load = Load::values(&cluster, clients(8), load_size, seed);
    let acknowledged = Arc::clone(&load.acknowledged);

    let mut failovers = Vec::new();
    for kill in 0..kills {
        // Spread the kills evenly over the workload, so that each happens under load.
        let due = (load_size.values * (kill + 1) / (kills + 1)).max(1);
        until("encrypts succeed", Duration::from_mins(5), || acknowledged.size().1 >= due).await;
        let probe = acknowledged.values().swap_remove(0);
        let leader = cluster.leader().await;
        let callers: Vec<_> = cluster
            .alive()
            .into_iter()
            .filter(|node| *node != leader)
            .map(|node| {
                (node, load.caller(&cluster, 1000 + u32::try_from(node).expect("fits in u32")))
            })
            .collect();
        let killed = Instant::now();
        cluster.kill(leader);
        first_decrypt(callers, probe).await;
        failovers.push(killed.elapsed());
        cluster.restart(leader).await;
        cluster.await_caught_up().await;
    }
    let full = || {
        acknowledged.size() >= (load_size.keys, load_size.values)
            && acknowledged.size().1 >= load_size.values
    };
    until("the workload completes", Duration::from_mins(10), full).await;
    load.stop().await;
    cluster.await_caught_up().await;

    let lost = count_lost(&cluster, &load, 0).await;
    failovers.sort();
    let (median, worst) = (failovers[failovers.len() / 2], failovers[failovers.len() - 1]);
    figure("leaders killed", kills);
    figure("keys acknowledged", acknowledged.size().0);
    figure("values acknowledged", acknowledged.size().1);
    figure("acknowledged and lost", lost);
    figure("failover median", format!("{} ms", median.as_millis()));
    figure("failover worst", format!("{} ms", worst.as_millis()));
    check_history("leader-kill", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
    assert_eq!(lost, 0, "acknowledged keys and values must be usable through every node");
    // Check the median failover time only if there are enough samples, because a few on a busy
    // machine are too noisy.
    if failovers.len() >= MEDIAN_MIN_SAMPLES {
        assert!(median <= MEDIAN_MAX, "median failover {median:?}: {failovers:?}");
    }
    assert!(worst <= WORST_MAX, "worst failover {worst:?}: {failovers:?}");
}

/// Retries a decrypt on all given nodes until one succeeds.
async fn first_decrypt(callers: Vec<(usize, Caller)>, value: Value) {
    let mut probes = JoinSet::new();
    for (node, caller) in callers {
        let value = value.clone();
        probes.spawn(async move {
            while !matches!(caller.decrypt(node, &value).await, Outcome::Ok(_)) {
                sleep(Duration::from_millis(5)).await;
            }
        });
    }
    let first = tokio::time::timeout(Duration::from_mins(1), probes.join_next()).await;
    first.expect("a decryption succeeds").expect("there are probes").expect("no probe panics");
}
