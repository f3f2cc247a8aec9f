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

use crate::batch::Batch;
use crate::error::{Undelivered, Unfit};
use crate::sink_directory::{Folder, Way, open};

/// How long to wait for the file lock. Its holder may be a suspended process.
const LOCK: Duration = Duration::from_secs(2);
const MARK_MAX: u64 = 1_024;

#[derive(Clone, Debug)]
pub struct LogFile {
    folder: Folder,
    way: Way,
    rotate_bytes: u64,
    keep: u32,
    /// Stored in the position file. Records that were already written are skipped unless this
    /// number changes.
    pass: u64,
}

impl LogFile {
    pub fn new(
        folder: &Folder,
        path: &str,
        (rotate_bytes, keep): (u64, u32),
        pass: u64,
    ) -> Result<Self, Unfit> {
        Ok(Self { way: folder.way(path)?, folder: folder.clone(), rotate_bytes, keep, pass })
    }

    /// Appends the batch and syncs it to disk.
    pub(crate) fn append(&self, batch: &Batch) -> Result<(), Undelivered> {
        let dir = self.folder.enter(&self.way)?;
        let mark = locked(open(&dir, &self.named(".", ".position"), OFlags::empty())?)?;
        let (owner, said) = (
            format!("{} {} ", batch.origin, self.pass),
            io::read_to_string((&mark).take(MARK_MAX)).unwrap_or_default(),
        );
        let written = said
            .strip_prefix(&owner)
            .and_then(|rest| rest.split_once('\n')?.0.parse().ok())
            .unwrap_or(0);
        let mut left = batch.records.iter().filter(|it| it.leaves.end > written).peekable();
        while left.peek().is_some() {
            let file = open(&dir, &self.way.name, OFlags::APPEND)?;
            let mut begins = *b"{";
            if said.is_empty() && file.read_at(&mut begins, 0)? > 0 && begins != *b"{" {
                return Err(Undelivered::ForeignFile);
            }
            let (size, mut lines, mut end) = (file.metadata()?.len(), String::new(), written);
            let fits =
                |used: u64, bytes: usize| used == 0 || used + bytes as u64 <= self.rotate_bytes;
            while let Some(record) = left.next_if(|it| fits(size + lines.len() as u64, it.bytes()))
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
            mark.write_all_at(format!("{owner}{end}\n").as_bytes(), 0)?;
        }
        Ok(())
    }

    fn rotate(&self, dir: &File) -> Result<(), Errno> {
        let name =
            |age| if age == 0 { self.way.name.clone() } else { self.named("", &format!(".{age}")) };
        let oldest = unlinkat(dir, name(self.keep), AtFlags::empty());
        let others = (0..self.keep).rev().map(|age| renameat(dir, name(age), dir, name(age + 1)));
        [oldest].into_iter().chain(others).filter(|done| *done != Err(Errno::NOENT)).collect()
    }

    fn named(&self, before: &str, after: &str) -> OsString {
        [before.as_ref(), self.way.name.as_os_str(), after.as_ref()].into_iter().collect()
    }
}

/// Appends `lines`, first terminating any partial line left by a crash. A failed write is rolled
/// back.
fn write_lines(mut file: &File, size: u64, lines: &str) -> io::Result<()> {
    let mut last = [b'\n'];
    file.read_at(&mut last, size.saturating_sub(1))?;
    if last != [b'\n'] {
        file.write_all(b"\n")?;
    }
    file.write_all(lines.as_bytes())
        .and_then(|()| file.sync_data())
        .inspect_err(|_| drop(file.set_len(size)))
}

fn locked(file: File) -> io::Result<File> {
    let began = Instant::now();
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if began.elapsed() < LOCK => {
                std::thread::sleep(LOCK / 200);
            }
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other("another writer holds its lock"));
            }
            Err(TryLockError::Error(error)) => return Err(error),
            Ok(()) => return Ok(file),
        }
    }
}
