//! Tests recovery from partial data loss on a node, under load.
//!
//! A missing or corrupt state machine is rebuilt from a snapshot, the log or a peer, and the status
//! reports which. A node whose Raft log was rolled back stops if it detects this itself or two
//! peers report it, and resyncs if only one peer does.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, PeerNetwork};
use chaos_tests::proxy::Link;
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use tokio::time::{Instant, sleep};
use wire::{NodeRecovery, RecoveryPath};

use crate::e2e::support::audit::check_receipts;
use crate::e2e::support::{check_history, clients, count_lost, figure, metric, size, until};

const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
/// The error that a node logs when its disk was rolled back. It is quoted in
/// docs/operating/troubleshooting.md.
const ROLLBACK_MESSAGE: &str = "this node has lost a vote or an acknowledged log entry";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_state_is_rebuilt_and_rollbacks_are_detected() {
    let seed = Random::seed();
    let rounds = size("CHAOS_ROUNDS", 1);
    let options = ClusterOptions { network: PeerNetwork::Proxied, ..ClusterOptions::default() };
    let mut cluster = DevCluster::start(&options).await;
    let mut load = Load::changes(&cluster, clients(4), seed);
    let started = Instant::now();
    for round in 0..rounds {
        the_bootstrap_node_loses_its_state(&mut cluster, &load).await;
        // Corrupt the node's state machine only in the first round, because a node rebuilds a
        // corrupt one automatically at most once an hour.
        if round == 0 {
            a_state_is_damaged(&mut cluster, &load).await;
        }
        a_log_is_rolled_back(&mut cluster, &load).await;
        a_partitioned_disk_is_rolled_back(&mut cluster, &load).await;
        println!("{} of {rounds} rounds after {} s", round + 1, started.elapsed().as_secs());
    }
    load.stop().await;
    cluster.await_caught_up().await;
    let lost = count_lost(&cluster, &load, 0).await;
    figure("rounds", rounds);
    figure("keys acknowledged", load.acknowledged.size().0);
    figure("values acknowledged", load.acknowledged.size().1);
    figure("acknowledged and lost", lost);
    figure("time", format!("{} s", started.elapsed().as_secs()));
    check_history("lost-state", seed, &load.recorder.history());
    check_receipts(&cluster, &load.recorder.history()).await;
    assert_eq!(lost, 0, "acknowledged data must survive one node's data loss");
}

/// Deletes the state machine and snapshots of the node that created the cluster, which was never
/// given any peer addresses to join. The start of its Raft log is already purged, so it must
/// recover from another member.
async fn the_bootstrap_node_loses_its_state(cluster: &mut DevCluster, load: &Load) {
    await_writes(load, 20).await;
    cluster.make_leader(0).await;
    let purged = metric(cluster, 0, "strongroom_raft_purged_index").await.unwrap_or(0);
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while metric(cluster, 0, "strongroom_raft_purged_index").await.unwrap_or(0) <= purged {
        assert!(Instant::now() < deadline, "the log is not purged");
        await_writes(load, 5).await;
        // Ignore errors from leader changes, because the loop retries.
        let _ = cluster.client().snapshot().await;
    }
    cluster.kill(0);
    cluster.await_exit(0).await;
    for lost in ["state", "snapshots"] {
        fs::remove_dir_all(replica(cluster, 0).join(lost)).expect("the directory is removed");
    }
    cluster.restart(0).await;
    let report = recovery(cluster, 0).await;
    assert_eq!(report.path, RecoveryPath::FromPeer, "{report:?}");
}

async fn a_state_is_damaged(cluster: &mut DevCluster, load: &Load) {
    await_writes(load, 20).await;
    cluster.kill(1);
    cluster.await_exit(1).await;
    let state = replica(cluster, 1).join("state");
    let current = fs::read_to_string(state.join("CURRENT")).expect("at least one exists");
    let number = current.split_whitespace().next().and_then(|word| word.parse::<u64>().ok());
    let file = state.join(format!("gen-{:06}/db", number.expect("a number")));
    let mut bytes = fs::read(&file).expect("the read succeeds");
    let used = bytes.iter().rposition(|byte| *byte != 0).expect("it is not empty");
    for at in (0..used).step_by(256) {
        bytes[at] ^= 0x10;
    }
    fs::write(&file, bytes).expect("it is written");
    cluster.restart(1).await;
    let report = recovery(cluster, 1).await;
    let rebuild_paths = [RecoveryPath::FromSnapshot, RecoveryPath::FromLog, RecoveryPath::FromPeer];
    assert!(rebuild_paths.contains(&report.path) && report.reason.is_some(), "{report:?}");
    assert_eq!(report.quarantine.len(), 1, "{report:?}");
    figure("a damaged state was built", report.path);
}

/// Replaces a node's Raft log with an older copy and leaves its other files alone. Either the node
/// or its peers must detect the rollback.
async fn a_log_is_rolled_back(cluster: &mut DevCluster, load: &Load) {
    let copies = roll_back(cluster, load, "log").await;
    cluster.respawn(2).await;
    await_exit_or_resync(cluster, load, copies).await;
}

/// Replaces all of a node's Raft data with an older copy and starts the node while it is
/// partitioned. Its peers must detect the rollback once it reconnects.
async fn a_partitioned_disk_is_rolled_back(cluster: &mut DevCluster, load: &Load) {
    let copies = roll_back(cluster, load, "").await;
    let fenced = fenced(cluster).await;
    cluster.proxy.as_ref().expect("the proxy is enabled").partition(&[2], Link::CUT);
    cluster.respawn(2).await;
    let deadline = Instant::now() + WAIT_TIMEOUT;
    // This metric appears once the starting node has given up on reaching its peers.
    while metric(cluster, 2, "strongroom_recovery_path").await.is_none() {
        assert!(Instant::now() < deadline, "it does not start");
        sleep(Duration::from_millis(20)).await;
    }
    cluster.proxy.as_ref().expect("the proxy is enabled").heal();
    await_exit_or_resync(cluster, load, copies).await;
    assert!(self::fenced(cluster).await > fenced, "no peer fenced the node");
}

/// Waits until the node whose files were replaced with an older copy reacts: it resyncs if one peer
/// reports the rollback, and exits if two do or if its own files reveal it. Once it is repaired,
/// makes it leader, so that clients would notice any data that it still lacks.
async fn await_exit_or_resync(
    cluster: &mut DevCluster,
    load: &Load,
    Copies { rolled_back, up_to_date }: Copies,
) {
    let log = cluster.log_since_restart(2);
    let log_text = || fs::read_to_string(&log).expect("it has a log");
    until("the rollback is detected", WAIT_TIMEOUT, || {
        !cluster.is_running(2) || log_text().contains("this node is no longer fenced")
    })
    .await;
    assert!(log_text().contains(ROLLBACK_MESSAGE), "{}", log_text());
    if cluster.is_running(2) {
        assert!(
            !log_text().contains("remove this member"),
            "one report must not stop a node: {}",
            log_text()
        );
    } else {
        let log_text = cluster.await_self_exit(2, WAIT_TIMEOUT).await;
        assert!(
            log_text.contains("according to its own state")
                || log_text.contains("according to nodes"),
            "{log_text}"
        );
        // Restoring the up-to-date files lets the node start again.
        replace(&rolled_back, &up_to_date);
        cluster.restart(2).await;
    }
    cluster.make_leader(2).await;
    await_writes(load, 5).await;
    cluster.make_leader(0).await;
}

struct Copies {
    /// The directory that the node reads, whose contents the test has replaced with an older copy.
    rolled_back: PathBuf,
    up_to_date: PathBuf,
}

/// Stops node 2 and replaces `part` of its replica directory with an older copy.
async fn roll_back(cluster: &mut DevCluster, load: &Load, part: &str) -> Copies {
    await_writes(load, 10).await;
    cluster.kill(2);
    cluster.await_exit(2).await;
    let live_dir = replica(cluster, 2).join(part);
    let aside = |name: &str| cluster.nodes[2].data_dir.with_extension(name);
    let (rolled_back, up_to_date) = (aside("older"), aside("newer"));
    for stale in [&rolled_back, &up_to_date] {
        let _ = fs::remove_dir_all(stale);
    }
    copy(&live_dir, &rolled_back);
    cluster.restart(2).await;
    await_writes(load, 20).await;
    cluster.await_caught_up().await;
    cluster.kill(2);
    cluster.await_exit(2).await;
    copy(&live_dir, &up_to_date);
    replace(&live_dir, &rolled_back);
    fs::write(cluster.log_since_restart(2), "").expect("the log is truncated");
    Copies { rolled_back: live_dir, up_to_date }
}

/// Waits for `more` additional acknowledged writes.
async fn await_writes(load: &Load, more: usize) {
    let due = load.acknowledged.size().1 + more;
    until("writes succeed", WAIT_TIMEOUT, || load.acknowledged.size().1 >= due).await;
}

/// Returns the cluster's report of how the node recovered its state at its last start.
async fn recovery(cluster: &DevCluster, node: usize) -> NodeRecovery {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let status = cluster.client().cluster().await;
        let seen = status.ok().and_then(|status| {
            status.nodes.into_iter().find(|seen| seen.id == cluster.nodes[node].id)?.recovery
        });
        if let Some(recovery) = seen {
            return recovery;
        }
        assert!(Instant::now() < deadline, "no recovery report for {}", cluster.nodes[node].name);
        sleep(Duration::from_millis(50)).await;
    }
}

async fn fenced(cluster: &DevCluster) -> u64 {
    let mut all = 0;
    for node in [0, 1] {
        all += metric(cluster, node, "strongroom_fenced_members_total").await.unwrap_or(0);
    }
    all
}

fn replica(cluster: &DevCluster, node: usize) -> PathBuf {
    cluster.nodes[node].data_dir.join("replica")
}

fn replace(target: &Path, by: &Path) {
    fs::remove_dir_all(target).expect("the directory is removed");
    copy(by, target);
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("the read succeeds").flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("the copy succeeds");
        }
    }
}
