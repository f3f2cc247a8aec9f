//! Injects disk faults into one process through an `LD_PRELOAD` library.
//!
//! This also reaches sled's files, which do not go through our file system abstraction. Faults can
//! be switched on and off while the process runs. For power loss, see [`crate::ext4`].

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use crate::program::ProgramError;
use crate::tools;

/// A disk fault to inject.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// `fsync`, `fdatasync` and `sync_file_range` fail with EIO.
    SyncFails,
    /// Syncing a directory fails with EIO, but syncing the files in it works.
    DirectorySyncFails,
    /// Only `fdatasync` fails. In the sled database this hits the syncs that Strongroom adds but
    /// not sled's own, which use other system calls.
    FdatasyncFails,
    /// Writes and truncations fail with ENOSPC.
    NoSpace,
    /// Writes and truncations fail with EIO.
    WriteFails,
    /// Renaming a file fails with EIO if the destination matches the fault's path pattern.
    RenameFails,
    /// A torn write: the process is killed after half of the bytes are written.
    TornWrite,
}

impl DiskFault {
    fn as_str(self) -> &'static str {
        match self {
            Self::SyncFails | Self::DirectorySyncFails => "eio-sync",
            Self::FdatasyncFails => "eio-fdatasync",
            Self::NoSpace => "enospc",
            Self::WriteFails => "eio-write",
            Self::RenameFails => "eio-rename",
            Self::TornWrite => "torn",
        }
    }
}

/// Controls disk faults for one process. No fault is active initially.
#[derive(Debug)]
pub struct BadDisk {
    control: PathBuf,
}

const CONTROL_BYTES: u64 = 4096;
const DELAY_OFFSET: u64 = 32;
const PATTERN_OFFSET: u64 = 64;

impl BadDisk {
    /// Compiles the library that a process must preload.
    pub fn build_library(folder: &Path) -> Result<PathBuf, ProgramError> {
        tools::build(include_str!("tools/bad_disk.c"), "bad_disk.so", folder)
    }

    /// Creates the control file in `folder`.
    pub fn new(folder: &Path) -> io::Result<Self> {
        let control = folder.join("disk-fault");
        File::create(&control)?.set_len(CONTROL_BYTES)?;
        Ok(Self { control })
    }

    /// The environment variable that tells the preloaded library where the control file is.
    pub fn variable(&self) -> (&str, &Path) {
        ("BAD_DISK", &self.control)
    }

    /// Starts injecting `fault` in these subdirectories of the replica directory.
    pub fn fail(&self, fault: DiskFault, folders: &[&str]) -> io::Result<()> {
        fs::write(self.hits_file(), "")?;
        let files = if fault == DiskFault::DirectorySyncFails { "" } else { "/*" };
        // The target process starts injecting a fault as soon as its name appears in the control
        // file, so write the path pattern first.
        self.write(PATTERN_OFFSET, &format!("*/replica/@({}){files}", folders.join("|")))?;
        self.write(0, fault.as_str())
    }

    /// Makes every sync take `delay` longer, whatever other fault is active.
    pub fn slow_down(&self, delay: Duration) -> io::Result<()> {
        self.write(DELAY_OFFSET, &delay.as_millis().to_string())
    }

    pub fn heal(&self) -> io::Result<()> {
        self.write(0, "")
    }

    /// Whether the latest fault has affected a file operation.
    pub fn was_hit(&self) -> bool {
        fs::metadata(self.hits_file()).is_ok_and(|file| file.len() > 0)
    }

    fn hits_file(&self) -> PathBuf {
        self.control.with_extension("hits")
    }

    fn write(&self, offset: u64, text: &str) -> io::Result<()> {
        let file = File::options().write(true).open(&self.control)?;
        file.write_all_at(format!("{text}\0").as_bytes(), offset)
    }
}
