//! A simulated disk for a whole replica, which can crash at any operation.
//!
//! This crate's files are in memory ([`FaultFiles`]). sled opens its own files, so its directories
//! are real, but syncing, renaming and removing them count as crash points too. After a power loss,
//! a sled directory has its last synced contents, its latest contents, or a page-by-page mixture.
//!
//! The disk can also skip an fsync and report success, to show that the tests detect a missing one.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wal::fault::{FaultFiles, Operation, Random, Unsynced};
use wal::{DataFile, Files};

const PAGE: usize = 4096;

/// The name of the replica's data directory. The directory survives every crash, though its files
/// may not.
pub(super) const REPLICA: &str = "n1";

/// The contents of the files in one sled directory, by relative path.
type DirContents = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Clone, Debug)]
pub(super) struct SimulatedDisk {
    pub(super) files: FaultFiles,
    root: PathBuf,
    sled: Arc<Mutex<SledDirs>>,
    skipped: Option<SkippedSync>,
    /// Whether the simulated crash left sled's files with a mixture of synced and unsynced pages.
    pub(super) torn: bool,
}

/// An fsync that the simulated disk silently skips. Paths are relative to the replica's directory.
#[derive(Clone, Copy, Debug)]
pub(super) enum SkippedSync {
    /// Skips the fsync of files whose path starts with this prefix.
    FileData(&'static str),
    /// Skips the fsync of this directory.
    Directory(&'static str),
    /// Skips every fsync of a sled directory except the first.
    SledDirs,
}

impl SkippedSync {
    fn skips_file(self, inner: &Path) -> bool {
        matches!(self, Self::FileData(begin) if strip_replica_dir(inner).to_string_lossy().starts_with(begin))
    }

    fn skips_directory(self, inner: &Path) -> bool {
        matches!(self, Self::Directory(dir) if strip_replica_dir(inner) == Path::new(dir))
    }
}

/// Converts a path relative to the simulated disk's root into one relative to the replica's data
/// directory.
fn strip_replica_dir(inner: &Path) -> &Path {
    let mut parts = inner.components();
    parts.next();
    parts.as_path()
}

/// The durable contents of sled's directories, and the directory changes not yet synced. Paths are
/// relative to the disk's root.
#[derive(Clone, Debug, Default)]
struct SledDirs {
    durable: BTreeMap<PathBuf, DirContents>,
    unsynced: Vec<DirChange>,
}

#[derive(Clone, Debug)]
enum DirChange {
    Make(PathBuf, DirContents),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

/// The synced and unsynced contents of the disk at the moment of a crash.
pub(super) struct CrashImage {
    files: FaultFiles,
    /// sled's files including unsynced writes, as a process kill would leave them.
    live: BTreeMap<PathBuf, DirContents>,
    sled: SledDirs,
}

impl SimulatedDisk {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            files: FaultFiles::new(),
            root: root.to_path_buf(),
            sled: Arc::default(),
            skipped: None,
            torn: false,
        }
    }

    pub(super) fn skipping(root: &Path, skipped: SkippedSync) -> Self {
        Self { skipped: Some(skipped), ..Self::new(root) }
    }

    /// Captures the disk for simulating a crash. Call this before closing sled, which writes on
    /// close.
    pub(super) fn image(&self) -> CrashImage {
        CrashImage { files: self.files.clone(), live: self.live(), sled: self.sled().clone() }
    }

    fn live(&self) -> BTreeMap<PathBuf, DirContents> {
        let with_tree = |dir: PathBuf| {
            let tree = read_tree(&self.root.join(&dir));
            (dir, tree)
        };
        self.sled_dirs().into_iter().map(with_tree).collect()
    }

    /// Damages sled's files.
    pub(super) fn overwrite_sled(&self, damage: impl Fn(&mut [u8])) {
        for dir in self.sled_dirs() {
            let path = self.root.join(dir).join("db");
            let mut bytes = fs::read(&path).expect("read succeeds");
            damage(&mut bytes);
            fs::write(path, bytes).expect("write succeeds");
        }
        self.sled().durable = self.live();
    }

    fn sled_dirs(&self) -> Vec<PathBuf> {
        let mut entries = Vec::new();
        let mut open = vec![PathBuf::new()];
        while let Some(dir) = open.pop() {
            for entry in fs::read_dir(self.root.join(&dir)).into_iter().flatten().flatten() {
                let path = dir.join(entry.file_name());
                if is_sled_path(&path) {
                    entries.push(path);
                } else if entry.path().is_dir() {
                    open.push(path);
                }
            }
        }
        entries
    }

    /// Strips the disk's root from `path`, so that the file can be recreated under another root.
    fn relative_path(&self, path: &Path) -> PathBuf {
        path.strip_prefix(&self.root).expect("everything is under the root").to_path_buf()
    }

    fn memory_path(&self, path: &Path) -> PathBuf {
        Path::new("/").join(self.relative_path(path))
    }

    fn skipping_syncs(&self, path: &Path, file: Arc<dyn DataFile>) -> Arc<dyn DataFile> {
        if self.skipped.is_some_and(|skipped| skipped.skips_file(&self.relative_path(path))) {
            return Arc::new(NoSyncFile { file, files: self.files.clone() });
        }
        file
    }

    fn sled(&self) -> MutexGuard<'_, SledDirs> {
        self.sled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CrashImage {
    /// Builds the disk as seen after a reboot, under a new root. `own_files` and `sled_files` choose what
    /// happens to unsynced writes in this crate's files and in sled's.
    pub(super) fn after(
        &self,
        own_files: Unsynced,
        sled_files: Unsynced,
        root: &Path,
    ) -> SimulatedDisk {
        let entries = match sled_files {
            Unsynced::Lost => self.sled.durable.clone(),
            Unsynced::Kept => self.live.clone(),
            Unsynced::Torn(seed) => self.torn(seed),
        };
        fs::create_dir_all(root.join(REPLICA)).expect("a directory");
        for (dir, files) in &entries {
            let dir = root.join(dir);
            fs::create_dir_all(&dir).expect("a directory");
            for (name, bytes) in files {
                let path = dir.join(name);
                fs::create_dir_all(path.parent().expect("the value is present"))
                    .expect("a directory");
                fs::write(path, bytes).expect("write succeeds");
            }
        }
        let torn = entries != self.sled.durable && entries != self.live;
        let sled = SledDirs { durable: entries, unsynced: Vec::new() };
        SimulatedDisk {
            skipped: None,
            torn,
            files: self.files.after_crash(own_files),
            root: root.to_path_buf(),
            sled: Arc::new(Mutex::new(sled)),
        }
    }

    /// Simulates torn writes by randomly keeping or dropping each unsynced page and directory entry
    /// of sled.
    fn torn(&self, seed: u64) -> BTreeMap<PathBuf, DirContents> {
        let mut random = Random(seed);
        let mut entries = self.sled.durable.clone();
        for change in &self.sled.unsynced {
            if random.below(2) == 0 {
                break;
            }
            change.apply(&mut entries);
        }
        let empty = DirContents::new();
        for (dir, before) in &mut entries {
            for (name, now) in self.live.get(dir).unwrap_or(&empty) {
                let Some(durable) = before.get_mut(name) else {
                    if random.below(2) == 1 {
                        before.insert(name.clone(), now.clone());
                    }
                    continue;
                };
                let grown = random.below(2) == 1;
                if grown {
                    durable.resize(now.len().max(durable.len()), 0);
                }
                for (old, new) in durable.chunks_mut(PAGE).zip(now.chunks(PAGE)) {
                    if old.len() == new.len() && random.below(2) == 1 {
                        old.copy_from_slice(new);
                    }
                }
            }
        }
        entries
    }
}

impl DirChange {
    fn apply(&self, dirs: &mut BTreeMap<PathBuf, DirContents>) {
        match self {
            Self::Make(dir, tree) => {
                dirs.insert(dir.clone(), tree.clone());
            }
            Self::Rename(source, target) => {
                if let Some(tree) = dirs.remove(source) {
                    dirs.insert(target.clone(), tree);
                }
            }
            Self::Remove(dir) => {
                dirs.remove(dir);
            }
        }
    }

    fn is_in(&self, dir: &Path) -> bool {
        match self {
            Self::Make(path, _) | Self::Remove(path) => path.parent() == Some(dir),
            Self::Rename(source, target) => {
                [source, target].iter().any(|path| path.parent() == Some(dir))
            }
        }
    }
}

impl Files for SimulatedDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        if is_sled_path(&self.relative_path(dir)) {
            return wal::RealFiles.list(dir);
        }
        let mut names = self.files.list(&self.memory_path(dir))?;
        let sled_files = |name: &String| is_sled_path(Path::new(name));
        names.extend(wal::RealFiles.list(dir).unwrap_or_default().into_iter().filter(sled_files));
        Ok(names)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        if is_sled_path(&self.relative_path(path)) {
            let file = wal::RealFiles.open(path)?;
            return Ok(Arc::new(SledFile { file, files: self.files.clone() }));
        }
        Ok(self.skipping_syncs(path, self.files.open(&self.memory_path(path))?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        Ok(self.skipping_syncs(path, self.files.create(&self.memory_path(path))?))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        if !is_sled_path(&self.relative_path(source)) {
            return self.files.rename(&self.memory_path(source), &self.memory_path(target));
        }
        self.files.run_external(Operation::Rename, || {
            fs::rename(source, target)?;
            let change = DirChange::Rename(self.relative_path(source), self.relative_path(target));
            self.sled().unsynced.push(change);
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if is_sled_path(&self.relative_path(path)) {
            return self.files.run_external(Operation::Remove, || fs::remove_file(path));
        }
        self.files.remove(&self.memory_path(path))
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        if !is_sled_path(&self.relative_path(dir)) {
            return self.files.remove_dir_all(&self.memory_path(dir));
        }
        self.files.run_external(Operation::Remove, || {
            fs::remove_dir_all(dir)?;
            self.sled().unsynced.push(DirChange::Remove(self.relative_path(dir)));
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let inner = self.relative_path(dir);
        if !is_sled_path(&inner) {
            if self.skipped.is_some_and(|skipped| skipped.skips_directory(&inner)) {
                return self.files.run_external(Operation::SyncDir, || Ok(()));
            }
            self.files.sync_dir(&self.memory_path(dir))?;
            let mut sled = self.sled();
            let SledDirs { durable, unsynced } = &mut *sled;
            for change in unsynced.extract_if(.., |change| change.is_in(&inner)) {
                change.apply(durable);
            }
            return Ok(());
        }
        self.files.run_external(Operation::SyncDir, || {
            let tree = read_tree(dir);
            let mut sled = self.sled();
            match sled.durable.get_mut(&inner) {
                Some(_) if matches!(self.skipped, Some(SkippedSync::SledDirs)) => {}
                Some(durable) => *durable = tree,
                None => sled.unsynced.push(DirChange::Make(inner, tree)),
            }
            Ok(())
        })
    }
}

#[derive(Debug)]
struct SledFile {
    file: Arc<dyn DataFile>,
    files: FaultFiles,
}

impl DataFile for SledFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.files.run_external(Operation::Write, || self.file.write_all_at(bytes, offset))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.files.run_external(Operation::Sync, || self.file.sync_data())
    }
}

/// A file whose fsync reports success but does nothing.
#[derive(Debug)]
struct NoSyncFile {
    file: Arc<dyn DataFile>,
    files: FaultFiles,
}

impl DataFile for NoSyncFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.files.run_external(Operation::Sync, || Ok(()))
    }
}

/// Whether the path is, or is inside, a sled directory, including a quarantined one.
fn is_sled_path(path: &Path) -> bool {
    path.components().any(|part| {
        let part = part.as_os_str().to_string_lossy();
        part.starts_with("gen-") || part.contains("-gen-")
    })
}

fn read_tree(dir: &Path) -> DirContents {
    let mut entries = DirContents::new();
    let mut open = vec![dir.to_path_buf()];
    while let Some(at) = open.pop() {
        for entry in fs::read_dir(&at).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                open.push(path);
            } else if let Ok(bytes) = fs::read(&path) {
                let name =
                    path.strip_prefix(dir).expect("the path is under the directory").to_path_buf();
                entries.insert(name, bytes);
            }
        }
    }
    entries
}
