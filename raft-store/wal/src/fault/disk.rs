//! The simulated disk's state: the contents that readers see, and the part that would survive a
//! power loss.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const SECTOR: usize = 512;

/// A modifying file operation. Only these are counted for fault injection; reads succeed until the
/// crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Create,
    Remove,
    Rename,
    Sync,
    SyncDir,
    Write,
}

/// An error to inject into a file operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An I/O error (`EIO`).
    Io,
    /// No space left on the device (`ENOSPC`).
    Full,
}

#[derive(Debug, Default)]
pub(super) struct DiskState {
    pub(super) inodes: Vec<Inode>,
    pub(super) names: BTreeMap<PathBuf, usize>,
    pub(super) durable_names: BTreeMap<PathBuf, usize>,
    pub(super) unsynced_names: Vec<DirChange>,
    pub(super) counts: BTreeMap<Operation, u64>,
    pub(super) operations: u64,
    pub(super) crash_at: Option<u64>,
    pub(super) failures: BTreeMap<u64, Failure>,
    pub(super) capacity: Option<usize>,
    pub(super) delays: BTreeMap<Operation, Duration>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    pub(super) bytes: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) unsynced: Vec<(usize, Vec<u8>)>,
}

#[derive(Clone, Debug)]
pub(super) enum DirChange {
    Link(PathBuf, usize),
    Rename(PathBuf, PathBuf),
    Unlink(PathBuf),
}

impl DiskState {
    pub(super) fn change_dir(&mut self, change: DirChange) {
        change.apply(&mut self.names);
        self.unsynced_names.push(change);
    }

    /// Makes the pending changes to this directory durable. As on a journalling file system, a
    /// rename across directories syncs both.
    pub(super) fn sync_names(&mut self, dir: &Path) {
        let mut dirs = vec![dir.to_path_buf()];
        for change in &self.unsynced_names {
            if change.is_in(&dirs) {
                dirs.extend(change.dirs().map(Path::to_path_buf));
            }
        }
        let (durable, rest) = std::mem::take(&mut self.unsynced_names)
            .into_iter()
            .partition::<Vec<_>, _>(|change| change.is_in(&dirs));
        for change in durable {
            change.apply(&mut self.durable_names);
        }
        self.unsynced_names = rest;
    }
}

impl DirChange {
    pub(super) fn apply(&self, names: &mut BTreeMap<PathBuf, usize>) {
        match self {
            Self::Link(path, inode) => {
                names.insert(path.clone(), *inode);
            }
            Self::Rename(source, target) => {
                if let Some(inode) = names.remove(source) {
                    names.insert(target.clone(), inode);
                }
            }
            Self::Unlink(path) => {
                names.remove(path);
            }
        }
    }

    fn dirs(&self) -> impl Iterator<Item = &Path> {
        let (one, other) = match self {
            Self::Link(path, _) | Self::Unlink(path) => (path, None),
            Self::Rename(source, target) => (source, Some(target)),
        };
        std::iter::once(one).chain(other).filter_map(|path| path.parent())
    }

    fn is_in(&self, dirs: &[PathBuf]) -> bool {
        self.dirs().any(|dir| dirs.iter().any(|one| one == dir))
    }
}

pub(super) fn sectors(offset: usize, bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let start = at;
        let end = ((offset + start) / SECTOR + 1) * SECTOR - offset;
        at = end.min(bytes.len());
        (start < bytes.len()).then(|| (offset + start, &bytes[start..at]))
    })
}

pub(super) fn write_at(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if file.len() < end {
        file.resize(end, 0);
    }
    file[offset..end].copy_from_slice(bytes);
}
