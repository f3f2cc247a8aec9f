//! Injects disk faults into one process through an `LD_PRELOAD` library.
//!
//! This also reaches sled's files, which do not go through our file system abstraction. Faults can
//! be switched on and off while the process runs. For power loss, see [`crate::ext4`].

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::tools;

/// A disk fault to inject.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DiskFault {
    /// `fsync`, `fdatasync` and `sync_file_range` fail with EIO.
    SyncFails,
    /// Only `fdatasync` fails. In the sled database this hits the syncs that Strongroom adds but
    /// not sled's own, which use other system calls.
    FdatasyncFails,
    /// Every sync call takes 50 ms longer.
    SyncIsSlow,
    /// Writes and truncations fail with ENOSPC.
    NoSpace,
    /// Writes and truncations fail with EIO.
    WriteFails,
    /// Renaming a file fails with EIO if the destination matches the fault's path pattern.
    RenameFails,
    /// A torn write: the process is killed after half of the bytes are written.
    Torn,
}

impl DiskFault {
    fn as_str(self) -> &'static str {
        match self {
            Self::SyncFails => "eio-sync",
            Self::FdatasyncFails => "eio-fdatasync",
            Self::SyncIsSlow => "slow-sync",
            Self::NoSpace => "enospc",
            Self::WriteFails => "eio-write",
            Self::RenameFails => "eio-rename",
            Self::Torn => "torn",
        }
    }
}

/// Controls disk faults for one process. No fault is active initially.
#[derive(Debug)]
pub struct BadDisk {
    library: PathBuf,
    control: PathBuf,
}

const CONTROL_BYTES: u64 = 4096;
const PATTERN_OFFSET: u64 = 64;

impl BadDisk {
    /// Compiles the preload library and creates its control file in `folder`.
    pub fn new(folder: &Path, name: &str) -> Self {
        let flags = ["-shared", "-fPIC", "-ldl"];
        let library = tools::build(include_str!("tools/bad_disk.c"), "bad_disk.so", &flags, folder);
        let control = folder.join(format!("{name}.fault"));
        let file = File::create(&control).expect("a control file");
        file.set_len(CONTROL_BYTES).expect("a control file");
        Self { library, control }
    }

    /// Returns the environment variables that enable fault injection in a process.
    pub fn environment(&self) -> Vec<(String, PathBuf)> {
        vec![("LD_PRELOAD".into(), self.library.clone()), ("BAD_DISK".into(), self.control.clone())]
    }

    /// Starts injecting `fault` on paths that match the glob `pattern`, in which `*` also matches
    /// `/`.
    pub fn fail(&self, fault: DiskFault, pattern: &str) {
        self.heal();
        let _ = fs::remove_file(self.hits_file());
        // The target process starts injecting a fault as soon as its name appears in the control
        // file, so write the path pattern first.
        self.write(PATTERN_OFFSET, pattern);
        self.write(0, fault.as_str());
    }

    /// Stops injecting the disk fault.
    pub fn heal(&self) {
        self.write(0, "");
    }

    /// Returns the paths of the files on which the current disk fault was injected, oldest first.
    pub fn hits(&self) -> Vec<String> {
        let text = fs::read_to_string(self.hits_file()).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Waits until the fault has affected a file operation. Panics after `limit`.
    pub async fn await_hit(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        while self.hits().is_empty() {
            assert!(Instant::now() < deadline, "the fault hit nothing within {limit:?}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    fn hits_file(&self) -> PathBuf {
        let mut name = self.control.clone().into_os_string();
        name.push(".hits");
        name.into()
    }

    fn write(&self, at: u64, text: &str) {
        let file = File::options().write(true).open(&self.control).expect("the control file");
        let mut bytes = text.as_bytes().to_vec();
        bytes.push(0);
        file.write_all_at(&bytes, at).expect("the control file can be written");
    }
}
