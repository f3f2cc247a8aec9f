//! Reads, verifies and exports backups of the replicated state.
//!
//! A backup is a snapshot file that another crate encrypts. It is therefore read sequentially,
//! without seeking and without knowing in advance which cluster it belongs to. The reader checks
//! everything that needs no key: checksums, file hash, record order, record count and digest. This
//! detects corruption and truncation, but does not prove who made the backup.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;

use model_types::{ClusterId, Lineage};
pub use wal::{Files, RealFiles};

use crate::snapshots::{SnapshotDirectory, SnapshotFile, SnapshotOrigin, SnapshotReader};
use crate::state::{Generations, View};
use crate::storage::digest::DigestKey;
use crate::storage::files::{BUFFER_BYTES, corruption_error};
pub use crate::storage::files::{FileReader, FileWriter, publish};
use crate::storage::state_meta::StateMeta;
use crate::types::{LogId, index_of, term_of};

/// The size of sled's cache during a test restore, which reads each record only once.
const CACHE_BYTES: u64 = 64 << 20;

/// Describes a backup that has been fully read and verified.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BackupSummary {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// The index of the last Raft log entry included in the backup.
    pub index: u64,
    pub term: u64,
    pub records: u64,
    /// The total size of all record keys and values.
    pub bytes: u64,
    /// The digest of all records in the backup, as 64 hexadecimal digits. Every replica has the
    /// same `state_digest` at this log index.
    pub digest: String,
}

/// Reads a backup and verifies all of it.
pub fn inspect(source: impl Read) -> io::Result<BackupSummary> {
    let mut reader = BackupReader::new(source)?;
    while reader.next_chunk()?.is_some() {}
    Ok(reader.summary().expect("the whole backup was read"))
}

/// Reads a backup's records, verifying as it goes.
///
/// Do not trust the records before [`BackupReader::next_chunk`] has returned `None`: only then is it
/// known that the backup is complete.
pub struct BackupReader<R> {
    snapshot: SnapshotReader<BufReader<R>>,
    key: DigestKey,
    totals: StateMeta,
}

impl<R: Read> BackupReader<R> {
    /// Opens a decrypted backup and reads its header.
    pub fn new(source: R) -> io::Result<Self> {
        let snapshot = SnapshotReader::new(BufReader::with_capacity(BUFFER_BYTES, source));
        let snapshot = snapshot.map_err(explain_truncation)?;
        let key = DigestKey::new(&snapshot.origin().lineage.0);
        Ok(Self { snapshot, key, totals: StateMeta::default() })
    }

    pub fn cluster(&self) -> ClusterId {
        self.snapshot.origin().cluster
    }

    pub fn lineage(&self) -> Lineage {
        self.snapshot.origin().lineage
    }

    /// Returns the index of the last Raft log entry included in the backup.
    pub fn index(&self) -> u64 {
        index_of(self.snapshot.meta().last_log_id.as_ref())
    }

    /// Returns the term of the last Raft log entry included in the backup.
    pub fn term(&self) -> u64 {
        term_of(self.snapshot.meta().last_log_id.as_ref())
    }

    /// Returns the next records in key order, or `None` once all records have been read and match
    /// the backup's digest.
    pub fn next_chunk(&mut self) -> io::Result<Option<Vec<model::Record>>> {
        if let Some(chunk) = self.snapshot.next_chunk().map_err(explain_truncation)? {
            for (name, value) in &chunk {
                self.totals.update_totals(&self.key, name, None, Some(value));
            }
            return Ok(Some(chunk));
        }
        if self.snapshot.footer().is_some_and(|footer| footer.matches(&self.totals)) {
            return Ok(None);
        }
        Err(corruption_error("its records do not match its digest"))
    }

    /// Returns the backup's summary, or `None` until all records have been read and verified.
    pub fn summary(&self) -> Option<BackupSummary> {
        let footer = self.snapshot.footer()?;
        let last = self.snapshot.meta().last_log_id;
        footer
            .matches(&self.totals)
            .then(|| BackupSummary::new(self.snapshot.origin(), last, &self.totals))
    }
}

impl<R> std::fmt::Debug for BackupReader<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupReader").finish_non_exhaustive()
    }
}

/// Restores a backup into an empty directory the way a replica installs a snapshot, then reopens
/// and verifies the result. The closure can inspect the restored state before it is closed.
pub fn test_restore<T>(
    source: impl Read,
    dir: &Path,
    read_fn: impl FnOnce(&View<'_>) -> T,
) -> io::Result<(BackupSummary, T)> {
    let disk: Arc<dyn Files> = Arc::new(RealFiles);
    let received = dir.join("received");
    let mut copy = FileWriter::create(&*disk, &received)?;
    io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, source), &mut copy)?;
    copy.finish()?;
    let origin = SnapshotReader::new(FileReader::buffered(&*disk, &received)?)
        .map_err(explain_truncation)?
        .origin();
    let key = DigestKey::new(&origin.lineage.0);
    let (state, quarantine) = (dir.join("state"), dir.join("quarantine"));
    let snapshots = SnapshotDirectory::open(
        Arc::clone(&disk),
        dir.join("snapshots"),
        &quarantine,
        origin,
        key.clone(),
    )?;
    let temporary = snapshots.temporary_path();
    disk.rename(&received, &temporary)?;
    let snapshot = snapshots.add(&snapshots.verify(&temporary).map_err(explain_truncation)?)?;
    let generations = Generations::new(disk, state, quarantine, CACHE_BYTES, key)?;
    let generation = generations.create_from_snapshot(&snapshot)?;
    let (current, expected) = (generation.current(), generation.meta.clone());
    drop(generation);
    let loaded = generations.open(&current, &snapshots).map_err(io::Error::other)?;
    if loaded.meta != expected {
        return Err(io::Error::other("the restored state reads back differently"));
    }
    let result = read_fn(&View::new(&loaded));
    Ok((BackupSummary::new(origin, loaded.meta.applied, &loaded.meta), result))
}

/// An open snapshot file, ready to be copied into a backup. It was verified when it was built, and
/// stays readable even if newer snapshots replace it.
#[derive(Debug)]
pub struct SnapshotExport {
    source: FileReader,
    file: SnapshotFile,
}

impl SnapshotExport {
    pub(crate) fn new(file: SnapshotFile, source: FileReader) -> Self {
        Self { source, file }
    }

    /// Returns the index of the last log entry included in the snapshot.
    pub fn index(&self) -> u64 {
        self.file.index()
    }

    /// Returns the size of the snapshot file.
    pub fn bytes(&self) -> u64 {
        self.file.bytes
    }

    /// Copies the whole snapshot and verifies it on the way. After an error `target` holds no valid
    /// backup; do not publish it.
    pub fn copy_to(self, target: &mut impl Write) -> io::Result<BackupSummary> {
        inspect(Tee { source: self.source, target })
    }
}

/// A reader that also writes every byte it reads to `target`.
struct Tee<'a, W> {
    source: FileReader,
    target: &'a mut W,
}

impl<W: Write> Read for Tee<'_, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.source.read(buffer)?;
        self.target.write_all(&buffer[..bytes])?;
        Ok(bytes)
    }
}

impl BackupSummary {
    fn new(origin: SnapshotOrigin, last: Option<LogId>, totals: &StateMeta) -> Self {
        Self {
            cluster: origin.cluster,
            lineage: origin.lineage,
            index: index_of(last.as_ref()),
            term: term_of(last.as_ref()),
            records: totals.records,
            bytes: totals.bytes,
            digest: totals.digest.to_hex(),
        }
    }
}

/// Replaces the bare `UnexpectedEof` from a truncated backup with a descriptive error.
fn explain_truncation(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::UnexpectedEof && error.get_ref().is_none() {
        return corruption_error("it is incomplete: it was cut off");
    }
    error
}
