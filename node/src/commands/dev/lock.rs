//! The lock that `strongroom dev` holds on a cluster's directory.
//!
//! The kernel releases it however `dev` ends, so the nodes wait for it and then end too. Unlike a
//! parent-death signal, this also works for nodes that `dev restart` has started.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};
use tokio::time::{Instant, sleep};

/// How long the nodes of a killed `dev` may take to exit.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Locks the directory of the cluster for as long as `strongroom dev` runs it.
pub(super) struct ClusterLock {
    _lock: File,
}

impl ClusterLock {
    pub(super) async fn acquire(dir: &Path) -> Result<Self, String> {
        let folder = File::open(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        // Continue if the file system cannot lock directories: the cluster works without the lock.
        while matches!(folder.try_lock(), Err(TryLockError::WouldBlock)) {
            if Instant::now() >= deadline {
                let dir = dir.display();
                return Err(format!("another `strongroom dev` runs the cluster in {dir}"));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(Self { _lock: folder })
    }
}

/// Whether a process holds an exclusive lock on this file or directory.
pub(super) fn is_locked(path: &Path) -> bool {
    File::open(path)
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Kills this process once no `strongroom dev` runs the cluster in `dir`.
pub(in crate::commands) fn exit_with_dev(dir: &Path) -> io::Result<()> {
    let folder = File::open(dir)?;
    let wait = move || {
        while let Err(error) = folder.lock_shared() {
            if error.kind() != io::ErrorKind::Interrupted {
                return;
            }
        }
        // A drain could wait for the other nodes, which are ending too.
        let _ = kill_process(getpid(), Signal::KILL);
    };
    std::thread::Builder::new().name("dev-lock".into()).spawn(wait).map(drop)
}
