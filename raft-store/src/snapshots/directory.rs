//! Manages the snapshot directory. It retains the two newest verified snapshots, plus the base
//! snapshot, from which the running state machine reads all records that have not changed since.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::type_config::alias::SnapshotOf;
use wal::Files;

use crate::config::Config;
use crate::metrics::SNAPSHOT_DAMAGED;
use crate::snapshots::chunk::ChunkLocation;
use crate::snapshots::format::{
    self, SnapshotIndex, SnapshotOrigin, SnapshotReader, read_chunk, verify_header_and_footer,
};
use crate::status::SnapshotProgress;
use crate::storage::digest::DigestKey;
use crate::storage::files::{
    FileReader, FileWriter, make_dir, publish, remove_gradually, remove_if_exists,
};
use crate::storage::{index_file, raft_format};
use crate::types::{SnapshotMeta, TypeConfig, index_of};

/// The number of snapshots to retain. The log is purged only up to the older one, so that losing
/// either is recoverable.
const RETAINED_SNAPSHOTS: usize = 2;

/// A handle to a snapshot file and its index. Hold a clone while reading the file, so that the
/// cleanup of old snapshots does not truncate it.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) path: PathBuf,
    pub(crate) meta: SnapshotMeta,
    pub(crate) bytes: u64,
    pub(crate) contents: Arc<SnapshotIndex>,
}

/// openraft's snapshot type: metadata plus the snapshot file.
pub(crate) type RaftSnapshot = SnapshotOf<TypeConfig, SnapshotFile>;

#[derive(Debug)]
pub(crate) struct SnapshotDirectory {
    disk: Arc<dyn Files>,
    dir: PathBuf,
    quarantine: PathBuf,
    origin: SnapshotOrigin,
    key: DigestKey,
    /// The retained snapshots, in ascending order of log index.
    files: Mutex<Vec<SnapshotFile>>,
    /// The snapshot file from which the running state machine reads its unchanged records. It is
    /// retained even when newer snapshots exist.
    base: Mutex<Option<PathBuf>>,
    temporaries: AtomicU64,
    retained_count: AtomicUsize,
    /// The log index up to which an operator or a backup has requested a snapshot.
    requested_index: AtomicU64,
    progress: Mutex<Option<SnapshotProgress>>,
}

/// The result of trying to quarantine a corrupt snapshot.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum QuarantineOutcome {
    /// The snapshot had already been deleted in favour of a newer one.
    AlreadyRemoved,
    Moved,
    /// The corrupt snapshot was not quarantined, because the running state machine still reads
    /// records from that file.
    InUse,
}

impl SnapshotFile {
    pub(crate) fn new(
        disk: &dyn Files,
        path: &Path,
        meta: SnapshotMeta,
        contents: SnapshotIndex,
    ) -> io::Result<Self> {
        let bytes = disk.open(path)?.size()?;
        Ok(Self { path: path.to_path_buf(), meta, bytes, contents: Arc::new(contents) })
    }

    pub(crate) fn name(&self) -> &str {
        self.path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }

    pub(crate) fn index(&self) -> u64 {
        index_of(self.meta.last_log_id.as_ref())
    }
}

impl SnapshotDirectory {
    /// Opens every snapshot in the directory. Those found damaged go to the quarantine.
    pub(crate) fn open(config: &Config) -> io::Result<Self> {
        let snapshots = Self {
            disk: Arc::clone(&config.files),
            dir: config.dir.join("snapshots"),
            quarantine: config.dir.join("quarantine"),
            origin: SnapshotOrigin { cluster: config.cluster, lineage: config.lineage },
            key: DigestKey::new(&config.lineage.0),
            files: Mutex::default(),
            base: Mutex::default(),
            temporaries: AtomicU64::new(0),
            retained_count: RETAINED_SNAPSHOTS.into(),
            requested_index: AtomicU64::new(0),
            progress: Mutex::default(),
        };
        let disk = snapshots.disk();
        make_dir(disk, &snapshots.dir)?;
        let paths = disk.list(&snapshots.dir)?.into_iter().map(|name| snapshots.dir.join(name));
        let (paths, others): (Vec<_>, Vec<_>) = paths
            .partition(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
        // Delete the files left by an interrupted upload, build or removal.
        for other in others {
            if !paths.iter().any(|path| index_path(path) == other) {
                disk.remove(&other)?;
            }
        }
        for path in paths {
            match snapshots.load(&path, config.startup_check_bytes) {
                Ok(file) => snapshots.files().push(file),
                // A snapshot from a newer release is not corrupt. Fail, and leave it in place for
                // that release.
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    let name = path.file_name().unwrap_or_default().display();
                    return Err(io::Error::new(error.kind(), format!("{name}: {error}")));
                }
                Err(error) => {
                    tracing::error!(path = %path.display(), %error, "a snapshot is damaged");
                    move_to_quarantine(disk, &path, &snapshots.quarantine)?;
                }
            }
        }
        snapshots.files().sort_by_key(SnapshotFile::index);
        Ok(snapshots)
    }

    /// Opens a snapshot through its saved index, and checks its chunks only if it has at most
    /// `check_bytes`. Without a matching index, verifies the whole file and saves one.
    fn load(&self, path: &Path, check_bytes: u64) -> io::Result<SnapshotFile> {
        let meta = SnapshotReader::new(&mut FileReader::new(self.disk.open(path)?)?)?.meta;
        let binding = raft_format::encode(&meta);
        if let Some(index) = index_file::load(self.disk(), &index_path(path), &self.key, &binding) {
            let file = SnapshotFile::new(self.disk(), path, meta, index)?;
            let chunks = if file.bytes <= check_bytes { &file.contents.chunks[..] } else { &[] };
            if self.check(&file, chunks).is_ok() {
                return Ok(file);
            }
        }
        tracing::info!(path = %path.display(), "verifying a snapshot in full: its index is missing or differs");
        self.verify(path).inspect(|file| self.save_index(file, path))
    }

    /// Saves the index of `file`, whose final name is `path`.
    fn save_index(&self, file: &SnapshotFile, path: &Path) {
        let binding = raft_format::encode(&file.meta);
        index_file::save(self.disk(), &index_path(path), &self.key, &binding, &*file.contents);
    }

    /// Requests a snapshot that includes log entry `index`. Housekeeping builds it, even if the
    /// caller stops waiting.
    pub(crate) fn request(&self, index: u64) {
        self.requested_index.fetch_max(index, Ordering::Relaxed);
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.newest().map_or(0, |file| file.index()) < self.requested_index.load(Ordering::Relaxed)
    }

    /// The progress of the running snapshot build, if there is one.
    pub(crate) fn progress(&self) -> MutexGuard<'_, Option<SnapshotProgress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn disk(&self) -> &dyn Files {
        &*self.disk
    }

    pub(crate) fn origin(&self) -> SnapshotOrigin {
        self.origin
    }

    /// Lists the corrupt snapshots and state directories that have been quarantined.
    pub(crate) fn quarantined(&self) -> Vec<String> {
        let mut names = self.disk.list(&self.quarantine).unwrap_or_default();
        names.sort();
        names
    }

    /// Durably deletes everything in the quarantine.
    pub(crate) fn empty_quarantine(&self) -> io::Result<()> {
        let names = match self.disk.list(&self.quarantine) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            names => names?,
        };
        for name in names {
            let path = self.quarantine.join(name);
            tracing::warn!(path = %path.display(), "deleting quarantined data");
            self.disk.remove(&path).or_else(|_| self.disk.remove_dir_all(&path))?;
        }
        self.disk.sync_dir(&self.quarantine)
    }

    /// Returns a file, also a temporary one, that does not belong to a snapshot from `index` on. If
    /// there is none, a power loss cannot bring one back.
    pub(crate) fn find_older_than(&self, index: u64) -> io::Result<Option<PathBuf>> {
        let names = self.disk.list(&self.dir)?;
        self.disk.sync_dir(&self.dir)?;
        let newer = self.all().into_iter().filter(|file| file.index() >= index);
        let newer: Vec<_> = newer.flat_map(|file| [index_path(&file.path), file.path]).collect();
        Ok(names.iter().map(|name| self.dir.join(name)).find(|path| !newer.contains(path)))
    }

    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        self.files().last().cloned()
    }

    /// Opens the newest snapshot. As long as the [`SnapshotFile`] is held, the stream can be read
    /// to its end, even if the snapshot is removed meanwhile.
    pub(crate) fn open_newest(&self) -> io::Result<Option<(SnapshotFile, FileReader)>> {
        // Hold the lock on the snapshot list until the file is open. `remove_outdated` needs the
        // same lock before it can delete a snapshot.
        let files = self.files();
        let open =
            |file: &SnapshotFile| Ok((file.clone(), FileReader::new(self.disk.open(&file.path)?)?));
        files.last().map(open).transpose()
    }

    /// Returns all retained snapshots, newest first.
    pub(crate) fn all(&self) -> Vec<SnapshotFile> {
        self.files().iter().rev().cloned().collect()
    }

    /// Returns the index up to which the log can be purged while still allowing a rebuild from the
    /// oldest retained snapshot.
    pub(crate) fn purgeable_index(&self) -> u64 {
        let files = self.files();
        files
            .iter()
            .rev()
            .nth(self.retained_count.load(Ordering::Relaxed) - 1)
            .map_or(0, SnapshotFile::index)
    }

    /// Retains one snapshot instead of two while disk space is low, which also lets more of the log
    /// be purged. If that snapshot is then corrupted, the state must be fetched from a peer.
    pub(crate) fn set_disk_low(&self, is_disk_low: bool) {
        self.retained_count
            .store(if is_disk_low { 1 } else { RETAINED_SNAPSHOTS }, Ordering::Relaxed);
        self.remove_outdated();
    }

    /// Returns a unique path for a temporary file. Leftover files are deleted at the next startup.
    pub(crate) fn temporary_path(&self) -> PathBuf {
        let number = self.temporaries.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("aside-{number}.tmp"))
    }

    /// The snapshot with this file name.
    pub(crate) fn find(&self, name: &str) -> Option<SnapshotFile> {
        self.files().iter().find(|file| file.name() == name).cloned()
    }

    /// Reads and verifies a whole snapshot file, and returns a handle with its metadata.
    pub(crate) fn verify(&self, path: &Path) -> io::Result<SnapshotFile> {
        let mut source = FileReader::buffered(self.disk(), path)?;
        let mut reader = SnapshotReader::of_cluster(&mut source, self.origin)?;
        let index = reader.verify()?;
        SnapshotFile::new(self.disk(), path, reader.meta, index)
    }

    /// Verifies the header, the footer and the given chunks of a snapshot against its index.
    pub(crate) fn check(&self, file: &SnapshotFile, chunks: &[ChunkLocation]) -> io::Result<()> {
        verify_header_and_footer(self.disk(), &file.path, self.origin, &file.contents)?;
        let data = self.disk.open(&file.path)?;
        chunks.iter().try_for_each(|location| read_chunk(&*data, location).map(drop))
    }

    /// Moves a corrupt snapshot to the quarantine directory. If the running state machine reads its
    /// records from that file, the file stays, and the caller must treat the state machine as
    /// corrupt too.
    pub(crate) fn quarantine(&self, damaged: &SnapshotFile) -> QuarantineOutcome {
        let base = self.base.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut files = self.files();
        if !files.iter().any(|file| file.path == damaged.path) {
            return QuarantineOutcome::AlreadyRemoved;
        }
        if base.as_ref() == Some(&damaged.path) {
            return QuarantineOutcome::InUse;
        }
        files.retain(|file| file.path != damaged.path);
        if let Err(error) = move_to_quarantine(self.disk(), &damaged.path, &self.quarantine) {
            tracing::warn!(path = %damaged.path.display(), %error, "cannot quarantine a damaged snapshot");
        }
        QuarantineOutcome::Moved
    }

    /// Adds a verified snapshot, then deletes outdated ones. A file already in this directory is
    /// renamed; any other is copied here and verified again.
    pub(crate) fn add(&self, file: &SnapshotFile) -> io::Result<SnapshotFile> {
        let mut file = file.clone();
        if file.path.parent() != Some(&self.dir) {
            let temporary = self.temporary_path();
            let mut copy = FileWriter::create(self.disk(), &temporary)?;
            io::copy(&mut FileReader::buffered(self.disk(), &file.path)?, &mut copy)?;
            copy.finish()?;
            file = self.verify(&temporary)?;
        }
        let final_path = self.dir.join(format::file_name(&file.meta));
        if file.path != final_path {
            self.save_index(&file, &final_path);
            publish(self.disk(), &file.path, &final_path)?;
            file.path = final_path;
        }
        let mut files = self.files();
        files.retain(|other| other.path != file.path);
        files.push(file.clone());
        files.sort_by_key(SnapshotFile::index);
        drop(files);
        self.remove_outdated();
        Ok(file)
    }

    /// Records which snapshot the live state reads from, so that it is not deleted.
    pub(crate) fn set_base(&self, base: Option<PathBuf>) {
        *self.base.lock().unwrap_or_else(PoisonError::into_inner) = base;
        self.remove_outdated();
    }

    /// Deletes snapshots that are no longer retained. Deleting a large file is slow, so it happens
    /// outside the lock.
    fn remove_outdated(&self) {
        let base = self.base.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let outdated = {
            let mut files = self.files();
            let mut excess =
                files.len().saturating_sub(self.retained_count.load(Ordering::Relaxed));
            let is_outdated = |file: &mut SnapshotFile| {
                let is_excess = excess > 0;
                excess = excess.saturating_sub(1);
                is_excess && base.as_ref() != Some(&file.path)
            };
            files.extract_if(.., is_outdated).collect::<Vec<_>>()
        };
        for file in outdated {
            if let Err(error) = self.remove(&file) {
                tracing::warn!(path = %file.path.display(), %error, "cannot delete an old snapshot");
            }
        }
    }

    /// Deletes a snapshot file. The caller must already have removed it from the list of retained
    /// snapshots, so that no new reader can open it.
    fn remove(&self, file: &SnapshotFile) -> io::Result<()> {
        remove_if_exists(self.disk(), &index_path(&file.path))?;
        if Arc::strong_count(&file.contents) > 1 {
            // The snapshot is still being read. Unlink it without truncating, so that open handles
            // stay valid.
            return self.disk.remove(&file.path);
        }
        // Rename before truncating, so that a crash cannot leave a partial file under a snapshot's
        // name.
        let temporary = self.temporary_path();
        self.disk.rename(&file.path, &temporary)?;
        self.disk.sync_dir(&self.dir)?;
        remove_gradually(self.disk(), &temporary)
    }

    fn files(&self) -> MutexGuard<'_, Vec<SnapshotFile>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn index_path(snapshot: &Path) -> PathBuf {
    snapshot.with_extension(index_file::EXTENSION)
}

fn move_to_quarantine(disk: &dyn Files, path: &Path, quarantine: &Path) -> io::Result<()> {
    SNAPSHOT_DAMAGED.inc();
    remove_if_exists(disk, &index_path(path))?;
    make_dir(disk, quarantine)?;
    disk.rename(path, &quarantine.join(path.file_name().unwrap_or_default()))?;
    path.parent().map_or(Ok(()), |dir| disk.sync_dir(dir))
}
