//! Tests that data directories of every earlier format still open, and that newer formats are
//! rejected and left unchanged.
//!
//! `tests/golden/replica-<format>.tar.gz` holds the directory of a single-node cluster, and
//! `replicas.txt` its state digest. After adding a format, run `GOLDEN=write cargo test -p
//! raft-store golden_directories -- --ignored` to write its directory. The others are not touched.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use model::{FORMAT, FORMAT_OLDEST, view};
use model_types::NodeId;

use super::commands::{create_key, has_key, switch_format};
use super::test_cluster::{
    TestCluster, files_with_suffix, test_deadline, wait_until, with_timeout,
};
use crate::fatal::FatalSignal;
use crate::{Config, OpenError, RecoveryPath, recovery};

const KEYS: u64 = 30;

fn golden(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(file)
}

fn archive(format: u16) -> PathBuf {
    golden(&format!("replica-{format}.tar.gz"))
}

fn tar(arguments: &[&str], archive: &Path, dir: &Path) {
    let mut tar = Command::new("tar");
    let done = tar.args(arguments).arg("-f").arg(archive).arg("-C").arg(dir).arg("n1").status();
    assert!(done.expect("tar starts").success(), "tar {arguments:?}");
}

/// Creates a single-node cluster from the checked-in data directory that was written with this
/// version of the storage format.
fn golden_cluster(format: u16) -> TestCluster {
    let cluster = TestCluster::new(1);
    let data_dir = cluster.dir(1);
    tar(&["-xz"], &archive(format), data_dir.parent().expect("the value is present"));
    cluster
}

/// Returns each state format that has a golden data directory, with its expected state digest.
fn digests() -> Vec<(u16, String)> {
    let text = fs::read_to_string(golden("replicas.txt")).expect("read succeeds");
    let line = |line: &str| {
        let (format, digest) = line.split_once(' ').expect("a format and a digest");
        (format.parse().expect("a number"), digest.to_owned())
    };
    text.lines().map(line).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run once per new format to write its golden directory"]
async fn the_golden_directories_are_written() {
    assert!(
        std::env::var("GOLDEN").is_ok_and(|mode| mode == "write"),
        "set GOLDEN=write to run this test"
    );
    assert!(
        !archive(FORMAT).exists(),
        "format {FORMAT} already has a directory: delete it only if no release uses the format"
    );
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    if FORMAT > FORMAT_OLDEST {
        replica
            .propose(switch_format(FORMAT), test_deadline())
            .await
            .expect("the proposal commits");
    }
    for number in 1..=KEYS {
        replica.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
        if number == KEYS / 2 {
            replica.snapshot(test_deadline()).await.expect("the snapshot is built");
        }
    }
    let line = format!("{FORMAT} {}", replica.status().state_digest.value);
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let data_dir = cluster.dir(1);
    tar(
        &["-cz", "--owner=0", "--group=0"],
        &archive(FORMAT),
        data_dir.parent().expect("the value is present"),
    );
    let earlier = fs::read_to_string(golden("replicas.txt")).unwrap_or_default();
    let others = earlier.lines().filter(|line| !line.starts_with(&format!("{FORMAT} ")));
    let lines: Vec<&str> = others.chain([line.as_str()]).collect();
    fs::write(golden("replicas.txt"), lines.join("\n") + "\n").expect("write succeeds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directories_of_every_format_open_and_accept_writes() {
    for (format, digest) in digests() {
        for lost in [None, Some("state")] {
            let mut cluster = golden_cluster(format);
            if let Some(lost) = lost {
                fs::remove_dir_all(cluster.dir(1).join(lost)).expect("removal succeeds");
            }
            let (replica, report) = cluster.open(1).await.expect("the node restarts");
            let path =
                if lost.is_some() { RecoveryPath::FromSnapshot } else { RecoveryPath::Whole };
            assert_eq!(report.path, path, "format {format}");
            wait_until("the node is leader", || replica.status().leader == Some(NodeId(1))).await;
            replica.barrier(test_deadline()).await.expect("the node is leader");
            assert_eq!(replica.status().state_digest.value, digest, "format {format}");
            assert!(replica.read(|view| (1..=KEYS).all(|number| has_key(view, number))));
            let actual = replica.read(|view| view::cluster(view).expect("read succeeds"));
            assert_eq!(actual.expect("there is a cluster").format, format);
            // The old data directory can be upgraded to the newest format and accepts writes.
            replica
                .propose(switch_format(FORMAT), test_deadline())
                .await
                .expect("the proposal commits");
            replica
                .propose(create_key(KEYS + 1), test_deadline())
                .await
                .expect("the proposal commits");
            assert!(replica.read(|view| has_key(view, KEYS + 1)));
            drop(replica);
            with_timeout(10, cluster.stop(1)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_with_newer_format_is_rejected_unchanged() {
    type Newer = fn(&Path);
    let cases: [(&str, Newer, &str); 3] = [
        (
            ".",
            |dir| {
                let file = dir.join("node.json");
                let text = fs::read_to_string(&file).expect("read succeeds");
                let text = text.replace("\"format\": 1", "\"format\": 99,\n  \"new\": true");
                fs::write(file, text).expect("write succeeds");
            },
            "node.json has format 99, this program reads format 1",
        ),
        (
            "snapshots",
            |dir| {
                let file = files_with_suffix(&dir.join("snapshots"), ".snapshot").swap_remove(0);
                let mut bytes = fs::read(&file).expect("read succeeds");
                bytes[6..8].copy_from_slice(b"99");
                fs::write(file, bytes).expect("write succeeds");
            },
            "it is a snapshot of format 99, this program reads format 01",
        ),
        (
            "log",
            |dir| {
                let file = files_with_suffix(&dir.join("log"), ".wal").swap_remove(0);
                let mut bytes = fs::read(&file).expect("read succeeds");
                bytes[8..12].copy_from_slice(&99_u32.to_le_bytes());
                bytes[12..16].fill(0);
                let crc = crc32c::crc32c(&bytes[..128]);
                bytes[12..16].copy_from_slice(&crc.to_le_bytes());
                fs::write(file, bytes).expect("write succeeds");
            },
            "has format 99, this program reads up to 1",
        ),
    ];
    for (part, change, expected) in cases {
        let mut cluster = golden_cluster(FORMAT_OLDEST);
        change(&cluster.dir(1));
        let part = cluster.dir(1).join(part);
        let before = listing(&part);
        let Err(rejected) = cluster.open(1).await else {
            panic!("{part:?}: the newer format was accepted")
        };
        assert!(rejected.to_string().contains(expected), "{part:?}: {rejected}");
        assert_eq!(listing(&part), before, "the files must be unchanged");
    }
}

#[test]
fn state_with_newer_format_is_rejected() {
    let cluster = golden_cluster(FORMAT_OLDEST);
    let config = cluster.config(1);
    let opened = recovery::open(&config, &FatalSignal::new(), &recovery::no_peers)
        .expect("opening succeeds");
    let cluster = opened.store.read(|view| view::cluster(view)).expect("read succeeds");
    let newer = model::Cluster { format: 99, ..cluster.expect("read succeeds") };
    let changes = [(vec![17], Some(trust::encode(&newer)))].into();
    opened.store.commit(changes, opened.store.meta()).expect("write succeeds");
    opened.store.flush_now().expect("write succeeds");
    opened.store.close();
    drop(opened);
    for (format_max, actual) in [(FORMAT, 99), (98, 99)] {
        let config = Config { format_max, ..config.clone() };
        let rejected = recovery::open(&config, &FatalSignal::new(), &recovery::no_peers).err();
        let Some(OpenError::Format { newer, .. }) = rejected else { panic!("{rejected:?}") };
        assert_eq!((newer.found, newer.max_supported), (actual, format_max));
    }
}

/// A replica must stop at a switch to an unsupported state format. If it skipped the entry, its
/// state would diverge.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_stops_at_the_switch_to_a_format_that_it_does_not_read() {
    let mut cluster = TestCluster::new(3);
    cluster.adjust = |config| config.format_max = if config.node == NodeId(3) { 1 } else { FORMAT };
    let replicas = cluster.form().await;
    replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    replicas[0].propose(switch_format(2), test_deadline()).await.expect("the proposal commits");
    let reason = with_timeout(10, replicas[2].fatal()).await;
    assert!(reason.contains("format 2 is in force, this node reads up to format 1"), "{reason}");
    replicas[0]
        .propose(create_key(2), test_deadline())
        .await
        .expect("the remaining majority commits");
    assert!(!replicas[2].read(|view| has_key(view, 2)));
    let applied = replicas[0].status().applied_index;
    drop(replicas);
    with_timeout(10, cluster.stop(3)).await;

    cluster.adjust = |_| {};
    let (replica, _) = cluster.open(3).await.expect("the node restarts");
    wait_until("the node catches up", || replica.status().applied_index >= applied).await;
    let ours = replica.status();
    let theirs = cluster.replica(1).status();
    assert_eq!(ours.state_digest.value, theirs.state_digest.value);
}

/// Recursively lists the files in `dir` with their sizes.
fn listing(dir: &Path) -> Vec<(PathBuf, u64)> {
    let mut actual = Vec::new();
    let mut remaining = vec![dir.to_path_buf()];
    while let Some(dir) = remaining.pop() {
        for entry in fs::read_dir(dir).expect("read succeeds").flatten() {
            let meta = entry.metadata().expect("the path exists");
            if meta.is_dir() {
                remaining.push(entry.path());
            } else {
                actual.push((entry.path(), meta.len()));
            }
        }
    }
    actual.sort();
    actual
}
