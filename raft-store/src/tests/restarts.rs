//! Tests that rebuilding the state succeeds even if the process is killed partway, twice in a row.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use model_types::NodeId;
use wal::{DataFile, Files, RealFiles};

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, copy, files_with_suffix, test_deadline, within};
use crate::fatal::FatalSignal;
use crate::recovery::{self, FetchError, OpenStorage};
use crate::snapshots::SnapshotDirectory;
use crate::storage::files::FileWriter;
use crate::{Config, OpenError, RecoveryPath};

/// A file system that simulates a process kill: after a set number of writes, all further writes
/// fail.
#[derive(Debug)]
struct KillableFiles {
    left: Arc<AtomicI64>,
}

#[derive(Debug)]
struct KillableFile {
    file: Arc<dyn DataFile>,
    left: Arc<AtomicI64>,
}

fn count_write(left: &AtomicI64) -> io::Result<()> {
    if left.fetch_sub(1, Ordering::Relaxed) > 0 { Ok(()) } else { Err(io::Error::other("killed")) }
}

impl KillableFiles {
    fn file(&self, file: Arc<dyn DataFile>) -> Arc<dyn DataFile> {
        Arc::new(KillableFile { file, left: Arc::clone(&self.left) })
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
        count_write(&self.left)?;
        Ok(self.file(RealFiles.create(path)?))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        count_write(&self.left)?;
        RealFiles.rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        count_write(&self.left)?;
        RealFiles.remove(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        count_write(&self.left)?;
        RealFiles.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        count_write(&self.left)?;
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
        count_write(&self.left)?;
        self.file.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        count_write(&self.left)?;
        self.file.sync_data()
    }
}

/// A replica that can recover only from a peer: its log is purged, its state is corrupt and its
/// snapshots are gone.
struct DamagedReplica {
    config: Config,
    kept: PathBuf,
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
        within(10, cluster.stop(1)).await;
        let (dir, kept) = (cluster.dir(1), cluster.dir(1).with_extension("kept"));
        let newest = files_with_suffix(&dir.join("snapshots"), ".snapshot")
            .pop()
            .expect("a snapshot exists");
        let of_peer = fs::read(newest).expect("read succeeds");
        fs::remove_dir_all(dir.join("snapshots")).expect("removal succeeds");
        let text = fs::read_to_string(dir.join("state/CURRENT")).expect("read succeeds");
        let number = text.split_whitespace().next().expect("a number").parse::<u64>();
        let number = number.expect("a number");
        let condemned = dir.join(format!("state/gen-{number:06}/CONDEMNED"));
        fs::write(condemned, "for this test").expect("write succeeds");
        fs::rename(&dir, &kept).expect("rename succeeds");
        Self { config: cluster.config(1), kept, peer_snapshot: of_peer, keys }
    }

    fn reset(&self) {
        let _ = fs::remove_dir_all(&self.config.dir);
        copy(&self.kept, &self.config.dir);
    }

    /// Runs startup recovery, simulating a kill after `writes` file operations.
    fn start(&self, writes: i64) -> Result<OpenStorage, OpenError> {
        let files = Arc::new(KillableFiles { left: Arc::new(AtomicI64::new(writes)) });
        let config = Config { files, ..self.config.clone() };
        recovery::open(&config, &FatalSignal::new(), &|snapshots, _| {
            let failed =
                |error: io::Error| FetchError::Download { node: NodeId(2), source: error.into() };
            self.fetch(snapshots).map_err(failed)
        })
    }

    /// Writes the snapshot in parts, like the real fetcher.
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
        let mut found = [0_u64; 3];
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
                RecoveryPath::FromPeer => found[0] += 1,
                RecoveryPath::FromSnapshot => found[1] += 1,
                RecoveryPath::Whole => found[2] += 1,
                other @ (RecoveryPath::Created | RecoveryPath::FromLog) => {
                    panic!("killed at {first}, {second}: {other:?}")
                }
            }
            if finished {
                return found;
            }
        }
        found
    });
    let [fetched, opened_only, whole] = swept.await.expect("no panic");
    println!("fetched again {fetched}, opened what was fetched {opened_only}, whole {whole}");
    assert!(fetched > 3 && opened_only > 0 && whole > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_few_kills_during_open_do_not_count_as_corruption() {
    let mut cluster = TestCluster::new(1);
    let replica = cluster.form().await.remove(0);
    replica.propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    drop(replica);
    within(10, cluster.stop(1)).await;
    let marker = cluster.dir(1).join("state/OPENING");
    fs::write(&marker, "19\n").expect("write succeeds");
    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::Whole);
    assert!(!marker.exists(), "a successful open must reset the crash count");
    drop(replica);
    within(10, cluster.stop(1)).await;

    fs::write(&marker, "20\n").expect("write succeeds");
    let (replica, report) = cluster.open(1).await.expect("the node restarts");
    assert_eq!(report.path, RecoveryPath::FromLog);
    let why = report.quarantined.expect("the state was quarantined");
    assert!(why.contains("died 20 times in a row while opening it"), "{why}");
    assert_eq!(replica.quarantined().len(), 1);
}
