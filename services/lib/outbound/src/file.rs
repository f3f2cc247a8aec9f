//! An audit sink that writes JSON lines to a file and rotates it by size.
//!
//! The file is reopened for each batch, so an external tool can move it without signalling the
//! node. A hidden position file serves as a lock and records the progress, so that a restarted
//! node, or nodes that share a disk, do not write duplicate lines.

use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, OFlags, renameat, unlinkat};
use rustix::io::Errno;

use crate::batch::SinkBatch;
use crate::error::{DestinationError, SendError};
use crate::sink_directory::{SinkDirectory, SinkPath, open};

/// How long to wait for the file lock. Its holder may be a suspended process.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const POSITION_FILE_BYTES_MAX: u64 = 1_024;

/// An audit sink's output file and its rotation settings.
#[derive(Clone, Debug)]
pub struct LogFile {
    directory: SinkDirectory,
    path: SinkPath,
    rotate_bytes: u64,
    keep: u32,
    /// A number that changes when the sink is repositioned in the audit log. It is saved on disk
    /// with the write progress. While it stays the same, records that were already written are
    /// skipped.
    generation: u64,
}

impl LogFile {
    pub fn new(
        directory: &SinkDirectory,
        path: &str,
        (rotate_bytes, keep): (u64, u32),
        generation: u64,
    ) -> Result<Self, DestinationError> {
        Ok(Self {
            path: directory.resolve(path)?,
            directory: directory.clone(),
            rotate_bytes,
            keep,
            generation,
        })
    }

    /// Appends the batch and syncs it to disk.
    pub(crate) fn append(&self, batch: &SinkBatch) -> Result<(), SendError> {
        let dir = self.directory.open_parent(&self.path)?;
        let position_file =
            acquire_lock(open(&dir, &self.sibling_name(".", ".position"), OFlags::empty())?)?;
        let owner = format!("{} {} ", batch.origin, self.generation);
        let saved_position =
            io::read_to_string((&position_file).take(POSITION_FILE_BYTES_MAX)).unwrap_or_default();
        let written = saved_position
            .strip_prefix(&owner)
            .and_then(|rest| rest.split_once('\n')?.0.parse().ok())
            .unwrap_or(0);
        let mut remaining = batch.records.iter().filter(|it| it.leaves.end > written).peekable();
        while remaining.peek().is_some() {
            let file = open(&dir, &self.path.name, OFlags::APPEND)?;
            let mut first_byte = *b"{";
            if saved_position.is_empty()
                && file.read_at(&mut first_byte, 0)? > 0
                && first_byte != *b"{"
            {
                return Err(SendError::ForeignFile);
            }
            let size = file.metadata()?.len();
            let mut lines = String::new();
            let mut end = written;
            let fits =
                |used: u64, bytes: usize| used == 0 || used + bytes as u64 <= self.rotate_bytes;
            while let Some(record) =
                remaining.next_if(|it| fits(size + lines.len() as u64, it.bytes()))
            {
                lines.extend([&record.json, "\n"]);
                end = record.leaves.end;
            }
            if lines.is_empty() {
                self.rotate(&dir)?;
                continue;
            }
            write_lines(&file, size, &lines)?;
            if size == 0 {
                dir.sync_all()?;
            }
            position_file.write_all_at(format!("{owner}{end}\n").as_bytes(), 0)?;
        }
        Ok(())
    }

    fn rotate(&self, dir: &File) -> Result<(), Errno> {
        let name = |age| {
            if age == 0 {
                self.path.name.clone()
            } else {
                self.sibling_name("", &format!(".{age}"))
            }
        };
        let oldest = unlinkat(dir, name(self.keep), AtFlags::empty());
        let others = (0..self.keep).rev().map(|age| renameat(dir, name(age), dir, name(age + 1)));
        [oldest].into_iter().chain(others).filter(|result| *result != Err(Errno::NOENT)).collect()
    }

    fn sibling_name(&self, before: &str, after: &str) -> OsString {
        [before.as_ref(), self.path.name.as_os_str(), after.as_ref()].into_iter().collect()
    }
}

/// Appends `lines`, first terminating any partial line left by a crash. A failed write is rolled
/// back.
fn write_lines(mut file: &File, size: u64, lines: &str) -> io::Result<()> {
    let mut last = *b"\n";
    file.read_at(&mut last, size.saturating_sub(1))?;
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    file.write_all(lines.as_bytes())
        .and_then(|()| file.sync_data())
        .inspect_err(|_| drop(file.set_len(size)))
}

fn acquire_lock(file: File) -> io::Result<File> {
    let started = Instant::now();
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if started.elapsed() < LOCK_TIMEOUT => {
                std::thread::sleep(LOCK_TIMEOUT / 200);
            }
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other("another writer holds its lock"));
            }
            Err(TryLockError::Error(error)) => return Err(error),
            Ok(()) => return Ok(file),
        }
    }
}
