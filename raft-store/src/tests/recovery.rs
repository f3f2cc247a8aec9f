//! Tests the recovery of a replica whose files are corrupt, missing or outdated.

use std::fs;
use std::path::{Path, PathBuf};

use model_types::NodeId;

use super::commands::{create_key, has_key};
use super::test_cluster::{
    TestCluster, copy, files_with_suffix, test_deadline, wait_until, with_timeout,
    write_until_purged_past,
};
use crate::{OpenError, RecoveryPath, Replica};

/// Forms a single-node cluster and creates some keys. Returns the replica and the last key's
/// number.
async fn replica_with_keys(cluster: &mut TestCluster) -> (Replica, u64) {
    let replica = cluster.form().await.remove(0);
    let last = 60;
    for number in 1..=last {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    (replica, last)
}

/// Writes until there are two snapshots and the log before the older one is purged.
async fn write_until_purged(replica: &Replica, mut last: u64) {
    while replica.status().purged_index == 0 {
        last += 1;
        replica.propose(create_key(last), test_deadline()).await.expect("the proposal commits");
        replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    }
}

/// Returns the active sled directory within a replica's data directory.
fn current(dir: &Path) -> PathBuf {
    let text = fs::read_to_string(dir.join("state/CURRENT")).expect("read succeeds");
    let number = text.split_whitespace().next().and_then(|word| word.parse::<u64>().ok());
    dir.join(format!("state/gen-{:06}", number.expect("a number")))
}

/// Corrupts a file by flipping a bit in every 97th byte. That is dense enough to hit stored
/// records, which sled does not compress.
fn damage(file: &Path) {
    let mut bytes = fs::read(file).expect("read succeeds");
    let length = bytes.len();
    for at in (0..length).step_by(97) {
        bytes[at] ^= 0x40;
    }
    fs::write(file, bytes).expect("write succeeds");
}

async fn reopen(cluster: &mut TestCluster) -> (Replica, crate::RecoveryReport) {
    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    wait_until("the node is leader", || replica.status().leader == Some(NodeId(1))).await;
    replica.barrier(test_deadline()).await.expect("the node is leader");
    (replica, report)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_state_is_rebuilt_from_a_snapshot_and_the_log() {
    let mut cluster = TestCluster::new(1);
    let (replica, last) = replica_with_keys(&mut cluster).await;
    replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    replica.propose(create_key(last + 1), test_deadline()).await.expect("the proposal commits");
    let expected_digest = replica.status().state_digest;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    damage(&current(&cluster.dir(1)).join("db"));
    let (replica, report) = reopen(&mut cluster).await;
    assert_eq!(report.path, RecoveryPath::FromSnapshot);
    assert!(report.quarantined.is_some());
    assert!(replica.read(|view| has_key(view, 1) && has_key(view, last + 1)));
    // Compare only the digest's value: after a restart Raft appends a blank entry, which changes
    // the index but no record.
    assert_eq!(replica.status().state_digest.value, expected_digest.value);
    assert_eq!(fs::read_dir(cluster.dir(1).join("quarantine")).expect("read succeeds").count(), 1);
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    damage(&current(&cluster.dir(1)).join("db"));
    let second_attempt = cluster.open(1).await.err();
    assert!(
        matches!(second_attempt, Some(OpenError::RepeatedCorruption { .. })),
        "{second_attempt:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_flipped_bit_anywhere_in_sled_is_never_served() {
    let mut cluster = TestCluster::new(1);
    let (replica, last) = replica_with_keys(&mut cluster).await;
    let expected_digest = replica.status().state_digest;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let saved_dir = cluster.dir(1).with_extension("kept");
    fs::rename(cluster.dir(1), &saved_dir).expect("rename succeeds");
    let file = current(&saved_dir).join("db");
    let bytes = fs::read(&file).expect("read succeeds");
    let used = bytes.iter().rposition(|byte| *byte != 0).expect("the file is not empty");
    for part in 0..8 {
        let _ = fs::remove_dir_all(cluster.dir(1));
        copy(&saved_dir, &cluster.dir(1));
        let mut damaged = bytes.clone();
        damaged[used * part / 8 + 1234] ^= 1 << part;
        fs::write(current(&cluster.dir(1)).join("db"), damaged).expect("write succeeds");
        let (replica, report) = reopen(&mut cluster).await;
        assert_eq!(replica.status().state_digest.value, expected_digest.value, "{report:?}");
        assert!(replica.read(|view| has_key(view, 1) && has_key(view, last)));
        drop(replica);
        with_timeout(10, cluster.stop(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_behind_its_log_catches_up() {
    let mut cluster = TestCluster::new(1);
    let (replica, last) = replica_with_keys(&mut cluster).await;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let stale_copy = cluster.dir(1).with_extension("older");
    copy(&cluster.dir(1).join("state"), &stale_copy);
    let (replica, _) = reopen(&mut cluster).await;
    for number in last + 1..=last + 20 {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    let expected_digest = replica.status().state_digest;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    fs::remove_dir_all(cluster.dir(1).join("state")).expect("removal succeeds");
    fs::rename(&stale_copy, cluster.dir(1).join("state")).expect("rename succeeds");
    let (replica, report) = reopen(&mut cluster).await;
    assert_eq!(report.path, RecoveryPath::Whole);
    assert!(report.applied_index < report.last_log_index);
    assert_eq!(replica.status().state_digest.value, expected_digest.value);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_state_is_rebuilt_from_the_whole_log() {
    let mut cluster = TestCluster::new(1);
    let (replica, _) = replica_with_keys(&mut cluster).await;
    let expected_digest = replica.status().state_digest;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    fs::remove_dir_all(cluster.dir(1).join("state")).expect("removal succeeds");
    let (replica, report) = reopen(&mut cluster).await;
    assert_eq!(report.path, RecoveryPath::FromLog);
    assert_eq!(replica.status().state_digest.value, expected_digest.value);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_fails_with_purged_log_and_no_state_or_snapshot() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.snapshot_log_bytes = 4 << 10;
    let (replica, last) = replica_with_keys(&mut cluster).await;
    write_until_purged(&replica, last).await;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let saved_dir = cluster.dir(1).with_extension("kept");
    copy(&cluster.dir(1), &saved_dir);
    fs::remove_dir_all(cluster.dir(1).join("state")).expect("removal succeeds");
    // Recovery succeeds if only one of the two snapshots is corrupt.
    let snapshots = files_with_suffix(&cluster.dir(1).join("snapshots"), ".snapshot");
    assert_eq!(snapshots.len(), 2);
    damage(&snapshots[1]);
    let (replica, report) = reopen(&mut cluster).await;
    assert_eq!(report.path, RecoveryPath::FromSnapshot);
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    fs::remove_dir_all(cluster.dir(1)).expect("removal succeeds");
    fs::rename(&saved_dir, cluster.dir(1)).expect("rename succeeds");
    fs::remove_dir_all(cluster.dir(1).join("state")).expect("removal succeeds");
    fs::remove_dir_all(cluster.dir(1).join("snapshots")).expect("removal succeeds");
    let rejected = cluster.open(1).await.err();
    assert!(matches!(rejected, Some(OpenError::NoState { .. })), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_belongs_to_one_replica() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.create(1).await;
    assert!(matches!(cluster.open(1).await, Err(OpenError::Locked(_))));
    let other_config = crate::Config { node: NodeId(2), ..cluster.config(1) };
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let fatal = crate::fatal::FatalSignal::new();
    let no_peers = &crate::recovery::no_peers;
    let rejected = crate::recovery::open(&other_config, &fatal, no_peers).err();
    assert!(matches!(rejected, Some(OpenError::WrongReplica { .. })), "{rejected:?}");
    let rejected =
        crate::recovery::create(&cluster.config(1), &crate::fatal::FatalSignal::new()).err();
    assert!(matches!(rejected, Some(OpenError::NotEmpty(_))), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_are_consistent_under_concurrent_writes() {
    let mut cluster = TestCluster::new(1);
    cluster.adjust = |config| config.snapshot_log_bytes = 16 << 10;
    let (replica, last) = replica_with_keys(&mut cluster).await;
    let proposals = (last + 1..=last + 600).map(|number| {
        let replica = replica.clone();
        tokio::spawn(async move { replica.propose(create_key(number), test_deadline()).await })
    });
    let proposals: Vec<_> = proposals.collect();
    for proposal in proposals {
        proposal.await.expect("no panic").expect("the proposal commits");
    }
    let index = replica.snapshot(test_deadline()).await.expect("the snapshot is built");
    assert!(index >= last);
    write_until_purged(&replica, last + 600).await;
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    // Restart the node to check the snapshots built above: startup verifies every snapshot against
    // its digest.
    let (_, report) = reopen(&mut cluster).await;
    assert_eq!(report.path, RecoveryPath::Whole);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_state_and_snapshots_are_fetched_from_a_peer() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.snapshot_log_bytes = 4 << 10;
    let replicas = cluster.form().await;
    let last = write_until_purged_past(&replicas[0], &replicas[2], 0).await;
    drop(replicas);
    with_timeout(10, cluster.stop(3)).await;
    fs::remove_dir_all(cluster.dir(3).join("state")).expect("removal succeeds");
    fs::remove_dir_all(cluster.dir(3).join("snapshots")).expect("removal succeeds");

    let (third, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromPeer);
    let first = cluster.replica(1);
    let committed =
        first.propose(create_key(last + 1), test_deadline()).await.expect("the proposal commits");
    wait_until("the node catches up", || third.status().applied_index >= committed.index).await;
    assert!(third.read(|view| has_key(view, 1) && has_key(view, last + 1)));
    assert_eq!(third.status().state_digest.value, first.status().state_digest.value);

    // The snapshot fetched from the peer was stored, so the next startup needs no rebuild.
    drop(third);
    with_timeout(10, cluster.stop(3)).await;
    let (_, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::Whole);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_is_recovered_after_applying_its_log() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let stale_copy = cluster.dir(3).with_extension("older");
    let mut index = 0;
    for number in 1..=40 {
        if number == 10 {
            with_timeout(10, cluster.stop(3)).await;
            copy(&cluster.dir(3).join("state"), &stale_copy);
            cluster.open(3).await.expect("the node restarts");
        }
        let committed = replicas[0].propose(create_key(number), test_deadline()).await;
        index = committed.expect("the proposal commits").index;
    }
    let third = cluster.replica(3);
    wait_until("the node has all entries", || {
        third.status().applied_index >= index && third.is_recovered()
    })
    .await;
    drop((replicas, third));
    for node in [3, 2, 1] {
        with_timeout(10, cluster.stop(node)).await;
    }
    fs::remove_dir_all(cluster.dir(3).join("state")).expect("removal succeeds");
    fs::rename(&stale_copy, cluster.dir(3).join("state")).expect("rename succeeds");

    let (third, report) = cluster.open(3).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::Whole);
    assert!(report.applied_index < report.last_log_index, "{report:?}");
    assert!(!third.is_recovered(), "no leader has sent a commit index yet");
    let (first, _) = cluster.open(1).await.expect("the node restarts");
    wait_until("both nodes have recovered", || first.is_recovered() && third.is_recovered()).await;
    assert!(third.status().applied_index >= report.last_log_index);
    assert!(third.read(|view| has_key(view, 40)));
}
