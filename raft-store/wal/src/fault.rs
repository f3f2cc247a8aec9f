//! An in-memory file system with fault injection, for tests of this and other crates.
//!
//! It can crash or fail (EIO, ENOSPC) at the n-th operation, fill up, or run slowly.
//! [`FaultFiles::after_crash`] simulates a power loss: any subset of the unsynced 512-byte sectors
//! and any prefix of the unsynced directory changes may survive. As on Linux, data from a failed
//! fsync stays readable but never becomes durable.
//!
//! It does not model disks that lie about fsync, reordered directory changes, or corruption of
//! synced data (use [`FaultFiles::put`] for that).

mod disk;
mod random;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use self::disk::{DirChange, DiskState, Inode, sectors, write_at};
pub use self::disk::{Failure, Operation};
pub use self::random::Random;
use crate::files::{DataFile, Files};

/// What a simulated crash does to unsynced file data and directory entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsynced {
    Lost,
    Kept,
    /// Each sector is kept or lost at random, from this seed.
    Torn(u64),
}

/// An in-memory file system with fault injection. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct FaultFiles(Arc<Mutex<DiskState>>);

impl FaultFiles {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the number of modifying file operations so far.
    pub fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// Returns how many file operations of this kind have been attempted.
    pub fn count(&self, operation: Operation) -> u64 {
        self.lock().counts.get(&operation).copied().unwrap_or(0)
    }

    /// Simulates a crash during file operation number `operation`, counted from 0. An interrupted
    /// write may still reach the disk; an interrupted fsync does not complete.
    pub fn crash_at(&self, operation: u64) {
        self.lock().crash_at = Some(operation);
    }

    /// Makes file operation number `operation` fail with the given error.
    pub fn fail_at(&self, operation: u64, failure: Failure) {
        self.lock().failures.insert(operation, failure);
    }

    /// Limits the total size to which files can grow from now on.
    pub fn set_capacity(&self, bytes: Option<usize>) {
        self.lock().capacity = bytes;
    }

    /// Delays every file operation of this kind.
    pub fn set_delay(&self, operation: Operation, delay: Duration) {
        self.lock().delays.insert(operation, delay);
    }

    /// Runs an operation on a real file, but counts it and injects faults as if it were on this
    /// simulated disk.
    pub fn run_external<T>(
        &self,
        operation: Operation,
        action: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        self.change(operation, |_| action())
    }

    /// Returns a copy of the disk as a power loss would leave it, with fault injection cleared.
    #[must_use]
    pub fn after_crash(&self, unsynced: Unsynced) -> Self {
        let disk = self.lock();
        let mut random = Random(if let Unsynced::Torn(seed) = unsynced { seed } else { 0 });
        let mut keeps = || match unsynced {
            Unsynced::Lost => false,
            Unsynced::Kept => true,
            Unsynced::Torn(_) => random.toss(),
        };
        let mut names = disk.durable_names.clone();
        for change in &disk.unsynced_names {
            if !keeps() {
                break;
            }
            change.apply(&mut names);
        }
        let mut inodes = Vec::new();
        for inode in &disk.inodes {
            let mut bytes = inode.durable.clone();
            for (offset, written) in &inode.unsynced {
                for (at, sector) in sectors(*offset, written) {
                    if keeps() {
                        write_at(&mut bytes, at, sector);
                    }
                }
            }
            inodes.push(Inode { durable: bytes.clone(), bytes, unsynced: Vec::new() });
        }
        drop(disk);
        let durable_names = names.clone();
        Self(Arc::new(Mutex::new(DiskState {
            inodes,
            names,
            durable_names,
            ..DiskState::default()
        })))
    }

    /// Returns a copy of the disk as a restarted process would see it, with unsynced data intact
    /// and fault injection cleared.
    #[must_use]
    pub fn after_restart(&self) -> Self {
        let disk = self.lock();
        Self(Arc::new(Mutex::new(DiskState {
            inodes: disk.inodes.clone(),
            names: disk.names.clone(),
            durable_names: disk.durable_names.clone(),
            unsynced_names: disk.unsynced_names.clone(),
            ..DiskState::default()
        })))
    }

    pub fn paths(&self) -> Vec<PathBuf> {
        self.lock().names.keys().cloned().collect()
    }

    /// Returns a file's current contents, including unsynced writes.
    pub fn bytes(&self, path: &Path) -> Option<Vec<u8>> {
        let disk = self.lock();
        disk.names.get(path).map(|inode| disk.inodes[*inode].bytes.clone())
    }

    /// Durably replaces a file's contents, bypassing fault injection. Tests use this to corrupt or
    /// repair files.
    pub fn put(&self, path: &Path, bytes: Vec<u8>) {
        let mut disk = self.lock();
        let inode = disk.inodes.len();
        disk.inodes.push(Inode { durable: bytes.clone(), bytes, unsynced: Vec::new() });
        disk.names.insert(path.to_owned(), inode);
        disk.durable_names.insert(path.to_owned(), inode);
    }

    /// Durably deletes a file, bypassing fault injection.
    pub fn delete(&self, path: &Path) {
        let mut disk = self.lock();
        disk.names.remove(path);
        disk.durable_names.remove(path);
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts and runs one file operation, applying any fault scheduled for it.
    fn change<T>(
        &self,
        operation: Operation,
        action: impl FnOnce(&mut DiskState) -> io::Result<T>,
    ) -> io::Result<T> {
        let delay = self.lock().delays.get(&operation).copied();
        if let Some(delay) = delay {
            thread::sleep(delay);
        }
        let mut disk = self.lock();
        let number = disk.operations;
        disk.operations += 1;
        *disk.counts.entry(operation).or_default() += 1;
        match disk.crash_at {
            Some(crash) if number > crash => return Err(crashed()),
            Some(crash) if number == crash => {
                if !matches!(operation, Operation::Sync | Operation::SyncDir) {
                    // An operation interrupted by the crash still takes effect, but unsynced, so it
                    // may or may not survive.
                    let _ = action(&mut disk);
                }
                return Err(crashed());
            }
            Some(_) | None => {}
        }
        match disk.failures.remove(&number) {
            Some(Failure::Io) => {
                if operation == Operation::Sync {
                    // As on Linux, a failed fsync marks the dirty pages clean, so a retry writes
                    // nothing.
                    disk.inodes.iter_mut().for_each(|inode| inode.unsynced.clear());
                }
                Err(io::Error::from_raw_os_error(5))
            }
            Some(Failure::Full) => Err(io::Error::from_raw_os_error(28)),
            None => action(&mut disk),
        }
    }

    /// Whether the simulated crash has happened.
    pub fn has_crashed(&self) -> bool {
        let disk = self.lock();
        disk.crash_at.is_some_and(|crash| disk.operations > crash)
    }

    fn handle(&self, inode: usize) -> Arc<dyn DataFile> {
        Arc::new(FaultFile { files: self.clone(), inode })
    }
}

impl Files for FaultFiles {
    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        if self.has_crashed() {
            return Err(crashed());
        }
        let disk = self.lock();
        let names = disk.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(names.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        if self.has_crashed() {
            return Err(crashed());
        }
        let inode = self.lock().names.get(path).copied();
        inode.map(|inode| self.handle(inode)).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        let inode = self.change(Operation::Create, |disk| {
            disk.inodes.push(Inode::default());
            let inode = disk.inodes.len() - 1;
            disk.change_dir(DirChange::Link(path.to_owned(), inode));
            Ok(inode)
        })?;
        Ok(self.handle(inode))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        self.change(Operation::Rename, |disk| {
            if !disk.names.contains_key(source) {
                return Err(io::ErrorKind::NotFound.into());
            }
            disk.change_dir(DirChange::Rename(source.to_owned(), target.to_owned()));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(Operation::Remove, |disk| {
            if !disk.names.contains_key(path) {
                return Err(io::ErrorKind::NotFound.into());
            }
            disk.change_dir(DirChange::Unlink(path.to_owned()));
            Ok(())
        })
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(Operation::Remove, |disk| {
            let within: Vec<_> =
                disk.names.keys().filter(|path| path.starts_with(dir)).cloned().collect();
            if within.is_empty() {
                return Err(io::ErrorKind::NotFound.into());
            }
            for path in within {
                disk.change_dir(DirChange::Unlink(path));
            }
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(Operation::SyncDir, |disk| {
            disk.sync_names(dir);
            Ok(())
        })
    }
}

#[derive(Debug)]
struct FaultFile {
    files: FaultFiles,
    inode: usize,
}

impl DataFile for FaultFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.files.lock().inodes[self.inode].bytes.len() as u64)
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if self.files.has_crashed() {
            return Err(crashed());
        }
        let disk = self.files.lock();
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let found = disk.inodes[self.inode].bytes.get(start..start + buffer.len());
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        self.files.change(Operation::Write, |disk| {
            let used: usize =
                disk.names.values().map(|inode| disk.inodes[*inode].bytes.len()).sum();
            let capacity = disk.capacity;
            let inode = &mut disk.inodes[self.inode];
            let grows = (offset + bytes.len()).saturating_sub(inode.bytes.len());
            if grows > 0 && capacity.is_some_and(|capacity| used + grows > capacity) {
                return Err(io::Error::from_raw_os_error(28));
            }
            write_at(&mut inode.bytes, offset, bytes);
            inode.unsynced.push((offset, bytes.to_vec()));
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.files.change(Operation::Sync, |disk| {
            let inode = &mut disk.inodes[self.inode];
            for (offset, bytes) in std::mem::take(&mut inode.unsynced) {
                write_at(&mut inode.durable, offset, &bytes);
            }
            Ok(())
        })
    }
}

fn crashed() -> io::Error {
    io::Error::other("simulated crash")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_synced_data_is_sure_to_survive() {
        let disk = FaultFiles::new();
        let path = Path::new("/d/f");
        let file = disk.create(path).unwrap();
        file.write_all_at(&[1; 2048], 0).unwrap();
        file.sync_data().unwrap();
        assert!(
            disk.after_crash(Unsynced::Lost).paths().is_empty(),
            "the directory was not synced"
        );
        disk.sync_dir(Path::new("/other")).unwrap();
        assert!(
            disk.after_crash(Unsynced::Lost).paths().is_empty(),
            "only another directory was synced"
        );
        disk.sync_dir(Path::new("/d")).unwrap();
        file.write_all_at(&[2; 1024], 100).unwrap();

        assert_eq!(disk.after_crash(Unsynced::Lost).bytes(path).unwrap(), vec![1; 2048]);
        assert_eq!(disk.after_crash(Unsynced::Kept).bytes(path), disk.bytes(path));
        let torn: std::collections::BTreeSet<_> =
            (0..64).map(|seed| disk.after_crash(Unsynced::Torn(seed)).bytes(path)).collect();
        assert_eq!(torn.len(), 8, "three sectors, each there or not");

        disk.fail_at(disk.operations(), Failure::Io);
        assert!(file.sync_data().is_err());
        assert!(file.sync_data().is_ok());
        assert_eq!(disk.bytes(path).unwrap()[100], 2, "data stays readable after a failed fsync");
        assert_eq!(
            disk.after_crash(Unsynced::Kept).bytes(path).unwrap()[100],
            1,
            "data from a failed fsync is lost in a crash"
        );
    }
}
