//! Tests that rebuilding the state succeeds even if the process is killed partway, twice in a row.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use model_types::NodeLabel;
use wal::{DataFile, Files, RealFiles};

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, copy, files_with_suffix, test_deadline, with_timeout};
use crate::fatal::FatalSignal;
use crate::recovery::{self, FetchError, OpenStorage};
use crate::snapshots::SnapshotDirectory;
use crate::storage::files::FileWriter;
use crate::{Config, OpenError, RecoveryPath};

/// A file system that simulates a process kill: after a set number of writes, all further writes
/// fail.
#[derive(Debug)]
struct KillableFiles {
    writes_left: Arc<AtomicI64>,
}

#[derive(Debug)]
struct KillableFile {
    file: Arc<dyn DataFile>,
    writes_left: Arc<AtomicI64>,
}

fn count_write(writes_left: &AtomicI64) -> io::Result<()> {
    if writes_left.fetch_sub(1, Ordering::Relaxed) > 0 {
        Ok(())
    } else {
        Err(io::Error::other("killed"))
    }
}

impl KillableFiles {
    fn file(&self, file: Arc<dyn DataFile>) -> Arc<dyn DataFile> {
        Arc::new(KillableFile { file, writes_left: Arc::clone(&self.writes_left) })
    }
}

impl Files for KillableFiles {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        RealFiles.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealFiles.list(dir)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        Ok(self.file(RealFiles.open(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        count_write(&self.writes_left)?;
        Ok(self.file(RealFiles.create(path)?))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        count_write(&self.writes_left)?;
        RealFiles.rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        count_write(&self.writes_left)?;
        RealFiles.remove(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        count_write(&self.writes_left)?;
        RealFiles.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        count_write(&self.writes_left)?;
        RealFiles.sync_dir(dir)
    }
}

impl DataFile for KillableFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        count_write(&self.writes_left)?;
        self.file.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        count_write(&self.writes_left)?;
        self.file.sync_data()
    }
}

/// A replica that can recover only from a peer: its log is purged, its state is corrupt and its
/// snapshots are gone.
struct DamagedReplica {
    config: Config,
    saved_dir: PathBuf,
    peer_snapshot: Vec<u8>,
    keys: u64,
}

impl DamagedReplica {
    async fn new(cluster: &mut TestCluster) -> Self {
        cluster.adjust = |config| config.snapshot_log_bytes = 4 << 10;
        let replica = cluster.form().await.remove(0);
        let mut keys = 0;
        while replica.status().purged_index == 0 {
            keys += 1;
            replica.propose(create_key(keys), test_deadline()).await.expect("the proposal commits");
            replica.snapshot(test_deadline()).await.expect("the snapshot is built");
        }
        drop(replica);
        with_timeout(10, cluster.stop(1)).await;
        let dir = cluster.dir(1);
        let saved_dir = cluster.dir(1).with_extension("kept");
        let newest = files_with_suffix(&dir.join("snapshots"), ".snapshot")
            .pop()
            .expect("a snapshot exists");
        let peer_snapshot = fs::read(newest).expect("read succeeds");
        fs::remove_dir_all(dir.join("snapshots")).expect("removal succeeds");
        let text = fs::read_to_string(dir.join("state/CURRENT")).expect("read succeeds");
        let number = text.split_whitespace().next().expect("a number").parse::<u64>();
        let number = number.expect("a number");
        let corrupt_marker = dir.join(format!("state/gen-{number:06}/CONDEMNED"));
        fs::write(corrupt_marker, "for this test").expect("write succeeds");
        fs::rename(&dir, &saved_dir).expect("rename succeeds");
        Self { config: cluster.config(1), saved_dir, peer_snapshot, keys }
    }

    fn reset(&self) {
        let _ = fs::remove_dir_all(&self.config.dir);
        copy(&self.saved_dir, &self.config.dir);
    }

    /// Runs startup recovery, simulating a kill after `writes` file operations.
    fn start(&self, writes: i64) -> Result<OpenStorage, OpenError> {
        let files = Arc::new(KillableFiles { writes_left: Arc::new(AtomicI64::new(writes)) });
        let config = Config { files, ..self.config.clone() };
        recovery::open(&config, &FatalSignal::new(), &|snapshots, _| {
            let failed = |error: io::Error| FetchError::Download {
                node: NodeLabel::named(2, "n2"),
                source: error.into(),
            };
            self.fetch(snapshots).map_err(failed)
        })
    }

    /// Simulates downloading a peer's snapshot, using several writes so that a simulated kill can
    /// interrupt it.
    fn fetch(&self, snapshots: &SnapshotDirectory) -> io::Result<()> {
        let temporary = snapshots.temporary_path();
        let mut file = FileWriter::create(snapshots.disk(), &temporary)?;
        for part in self.peer_snapshot.chunks(self.peer_snapshot.len().div_ceil(3)) {
            file.write_all(part)?;
            file.flush()?;
        }
        file.finish()?;
        snapshots.add(&snapshots.verify(&temporary)?).map(drop)
    }

    /// Runs recovery without interruption, and asserts that no key was lost.
    fn check(&self, killed_at: &[i64]) -> RecoveryPath {
        let opened = self.start(i64::MAX).unwrap_or_else(|error| panic!("{killed_at:?}: {error}"));
        let has = |number| opened.store.read(|view| has_key(view, number));
        assert!((1..=self.keys).all(has), "{killed_at:?}: {:?}", opened.report);
        let path = opened.report.path;
        close(opened);
        path
    }
}

fn close(opened: OpenStorage) {
    opened.store.close();
    // Ignore the error: closing the log fails after a simulated kill.
    let _ = opened.log.close();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebuild_from_a_peer_resumes_after_any_kill() {
    let mut cluster = TestCluster::new(1);
    let damaged = DamagedReplica::new(&mut cluster).await;
    let swept = tokio::task::spawn_blocking(move || {
        let mut path_counts = [0_u64; 3];
        for first in 0.. {
            damaged.reset();
            let finished = match damaged.start(first) {
                Ok(opened) => {
                    close(opened);
                    true
                }
                Err(_) => false,
            };
            // Kill the second startup at a different point, earlier or later than the first.
            let second = (first * 7) % (first + 9);
            if let Ok(opened) = damaged.start(second) {
                close(opened);
            }
            match damaged.check(&[first, second]) {
                RecoveryPath::FromPeer => path_counts[0] += 1,
                RecoveryPath::FromSnapshot => path_counts[1] += 1,
                RecoveryPath::Whole => path_counts[2] += 1,
                other @ (RecoveryPath::Created | RecoveryPath::FromLog) => {
                    panic!("killed at {first}, {second}: {other:?}")
                }
            }
            if finished {
                return path_counts;
            }
        }
        path_counts
    });
    let [fetched, opened_only, intact] = swept.await.expect("no panic");
    println!("fetched again {fetched}, opened what was fetched {opened_only}, whole {intact}");
    assert!(fetched > 3 && opened_only > 0 && intact > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_few_kills_during_open_do_not_count_as_corruption() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    replica.propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;
    let marker = cluster.dir(1).join("state/OPENING");
    fs::write(&marker, "19\n").expect("write succeeds");
    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::Whole);
    assert!(!marker.exists(), "a successful open must reset the crash count");
    drop(replica);
    with_timeout(10, cluster.stop(1)).await;

    fs::write(&marker, "20\n").expect("write succeeds");
    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromLog);
    let reason = report.quarantined.expect("the state was quarantined");
    assert!(reason.contains("died 20 times in a row while opening it"), "{reason}");
    assert_eq!(replica.quarantined().len(), 1);
}
