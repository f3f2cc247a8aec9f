//! Injects disk faults into one node's Raft log, sled database and snapshots while the cluster is
//! under load.

use std::time::Duration;

use chaos_tests::bad_disk::{BadDisk, DiskFault};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use client::Error;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use wire::{Code, Snapshot};

use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

/// A test case: a disk fault, the node and files that it hits, and the expected result.
struct FaultCase {
    description: &'static str,
    on_leader: bool,
    fault: DiskFault,
    pattern: &'static str,
    trigger: Trigger,
    expected: Expectation,
}

/// The activity that makes the node access the faulty files.
#[derive(Clone, Copy, PartialEq)]
enum Trigger {
    Changes,
    Snapshot,
}

#[derive(Clone, Copy)]
enum Expectation {
    /// The node exits by itself and logs all of these messages.
    Stops(&'static [&'static str]),
    Dies,
    KeepsRunning,
}

const LOG: &str = "*/replica/log/*";
/// A glob for the file of the sled database that holds a node's state machine. Taking a Raft
/// snapshot forces a write to it.
const SLED: &str = "*/replica/state/gen-*/db";
const SNAPSHOT: &str = "*/replica/snapshots/*";
const EIO: &str = "Input/output error";
const NO_SPACE: &str = "No space left on device";
const REPLICA_STOPPED: &str = "the replica cannot continue";

/// The disk fault cases. A default run uses only the first `CHAOS_FAULTS` of them.
#[rustfmt::skip]
const ROWS: &[FaultCase] = &[
    FaultCase { description: "a sync of the log fails, leader", on_leader: true, fault: DiskFault::SyncFails, pattern: LOG, trigger: Trigger::Changes, expected: Expectation::Stops(&["the log has stopped", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a sync of sled fails", on_leader: true, fault: DiskFault::FdatasyncFails, pattern: SLED, trigger: Trigger::Snapshot, expected: Expectation::Stops(&[EIO, REPLICA_STOPPED]) },
    FaultCase { description: "syncs are slow, leader", on_leader: true, fault: DiskFault::SyncIsSlow, pattern: "*/replica/*", trigger: Trigger::Changes, expected: Expectation::KeepsRunning },
    FaultCase { description: "a write to the log is torn", on_leader: false, fault: DiskFault::Torn, pattern: LOG, trigger: Trigger::Changes, expected: Expectation::Dies },
    FaultCase { description: "no room for a snapshot", on_leader: true, fault: DiskFault::NoSpace, pattern: SNAPSHOT, trigger: Trigger::Snapshot, expected: Expectation::KeepsRunning },
    FaultCase { description: "a write to sled is torn", on_leader: true, fault: DiskFault::Torn, pattern: SLED, trigger: Trigger::Snapshot, expected: Expectation::Dies },
    FaultCase { description: "a sync of the log fails, follower", on_leader: false, fault: DiskFault::SyncFails, pattern: LOG, trigger: Trigger::Changes, expected: Expectation::Stops(&["the log has stopped", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "any sync of sled fails", on_leader: true, fault: DiskFault::SyncFails, pattern: SLED, trigger: Trigger::Snapshot, expected: Expectation::Stops(&[EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a sync of a snapshot fails", on_leader: true, fault: DiskFault::SyncFails, pattern: SNAPSHOT, trigger: Trigger::Snapshot, expected: Expectation::Stops(&["cannot build a snapshot", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a sync of the snapshots' directory fails", on_leader: true, fault: DiskFault::SyncFails, pattern: "*/replica/snapshots", trigger: Trigger::Snapshot, expected: Expectation::Stops(&["cannot build a snapshot", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a rename of a snapshot fails", on_leader: true, fault: DiskFault::RenameFails, pattern: SNAPSHOT, trigger: Trigger::Snapshot, expected: Expectation::Stops(&["cannot build a snapshot", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a write of a snapshot is torn", on_leader: true, fault: DiskFault::Torn, pattern: SNAPSHOT, trigger: Trigger::Snapshot, expected: Expectation::Dies },
    FaultCase { description: "no room for the log", on_leader: false, fault: DiskFault::NoSpace, pattern: LOG, trigger: Trigger::Changes, expected: Expectation::Stops(&["the log has stopped", NO_SPACE, REPLICA_STOPPED]) },
    FaultCase { description: "no room for sled", on_leader: true, fault: DiskFault::NoSpace, pattern: SLED, trigger: Trigger::Snapshot, expected: Expectation::Stops(&[NO_SPACE, REPLICA_STOPPED]) },
    FaultCase { description: "a write to the log fails, leader", on_leader: true, fault: DiskFault::WriteFails, pattern: LOG, trigger: Trigger::Changes, expected: Expectation::Stops(&["the log has stopped", EIO, REPLICA_STOPPED]) },
    FaultCase { description: "a write to sled fails", on_leader: true, fault: DiskFault::WriteFails, pattern: SLED, trigger: Trigger::Snapshot, expected: Expectation::Stops(&[EIO, REPLICA_STOPPED]) },
    FaultCase { description: "syncs are slow, follower", on_leader: false, fault: DiskFault::SyncIsSlow, pattern: "*/replica/*", trigger: Trigger::Changes, expected: Expectation::KeepsRunning },
];

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// How many acknowledged writes show that the cluster is still making progress.
const CHANGES: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_disk_stops_its_node_and_nothing_else() {
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let rows = &ROWS[..size("CHAOS_FAULTS", 4).min(ROWS.len())];
    let rounds = size("CHAOS_ROUNDS", 1);
    let tools = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut disks = Vec::new();
    for node in 0..cluster.nodes.len() {
        let disk = BadDisk::new(tools.path(), &cluster.nodes[node].name);
        cluster.nodes[node].environment = disk.environment();
        cluster.kill(node);
        cluster.restart(node).await;
        disks.push(disk);
    }
    let mut load = Load::changes(&cluster, clients(4), seed);
    let (mut stopped, mut died, mut kept_running, mut hits) = (0, 0, 0, 0);
    for row in (0..rounds).flat_map(|_| rows) {
        let leader = cluster.leader().await;
        let node = if row.on_leader { leader } else { (leader + 1 + random.index(2)) % 3 };
        let before = load.acknowledged.size().1;
        let written = std::fs::metadata(cluster.log_since_restart(node)).map_or(0, |log| log.len());
        disks[node].fail(row.fault, row.pattern);
        let request = match row.trigger {
            Trigger::Changes => {
                disks[node].await_hit(WAIT_TIMEOUT).await;
                None
            }
            Trigger::Snapshot => Some(request_snapshots(&cluster, node, &disks[node]).await),
        };
        match row.expected {
            Expectation::KeepsRunning => {
                await_progress(&load).await;
                hits += disks[node].hits().len();
                disks[node].heal();
                kept_running += 1;
            }
            Expectation::Stops(names) => {
                let log = cluster.await_self_exit(node, WAIT_TIMEOUT).await;
                let output = &log[usize::try_from(written).expect("a short log")..];
                for name in names {
                    assert!(output.contains(name), "{}: no {name:?} in {output}", row.description);
                }
                stopped += 1;
            }
            Expectation::Dies => {
                cluster.await_self_exit(node, WAIT_TIMEOUT).await;
                died += 1;
            }
        }
        if !matches!(row.expected, Expectation::KeepsRunning) {
            hits += disks[node].hits().len();
            disks[node].heal();
            await_progress(&load).await;
            cluster.restart(node).await;
        }
        if let Some(request) = request {
            // The snapshot request either completes once the fault clears, or fails because its
            // node stopped.
            let result = request.await.expect("no panic");
            let known = match &result {
                Ok(_) | Err(Error::Unreachable { .. } | Error::Protocol { .. }) => true,
                Err(Error::Problem(problem)) => {
                    problem.code == Code::OutcomeUnknown
                        || problem.code == Code::ShuttingDown
                            && matches!(row.expected, Expectation::Stops(_))
                }
                Err(Error::Local(_)) => false,
            };
            assert!(known, "{}: {result:?}", row.description);
        }
        println!("{}: {} values more", row.description, load.acknowledged.size().1 - before);
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let lost = count_lost(&cluster, &load, 0).await;
    figure("faults of a disk", stopped + died + kept_running);
    figure("calls that failed, were slow or torn", hits);
    figure("nodes that stopped and said why", stopped);
    figure("nodes that died of a torn write and came back", died);
    figure("nodes that went on", kept_running);
    figure("keys acknowledged", load.acknowledged.size().0);
    figure("values acknowledged", load.acknowledged.size().1);
    figure("acknowledged and lost", lost);
    check_history("bad-disk", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
    assert_eq!(lost, 0);
}

/// Requests snapshots until the disk fault is hit. Snapshots are built on the leader, so `node` is
/// made leader before each attempt.
async fn request_snapshots(
    cluster: &DevCluster,
    node: usize,
    disk: &BadDisk,
) -> JoinHandle<Result<Option<Snapshot>, Error>> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        cluster.make_leader(node).await;
        let client = cluster.direct(node);
        let request = tokio::spawn(async move { client.snapshot().await });
        while disk.hits().is_empty() && !request.is_finished() {
            assert!(Instant::now() < deadline, "the fault hit nothing within {WAIT_TIMEOUT:?}");
            sleep(Duration::from_millis(5)).await;
        }
        if !disk.hits().is_empty() {
            return request;
        }
        println!("the fault was not hit, retrying: {:?}", request.await);
        assert!(Instant::now() < deadline, "the fault hit nothing within {WAIT_TIMEOUT:?}");
    }
}

async fn await_progress(load: &Load) {
    let due = load.acknowledged.size().1 + CHANGES;
    until("writes continue", WAIT_TIMEOUT, || load.acknowledged.size().1 >= due).await;
}
