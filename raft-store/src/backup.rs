//! Reads, verifies and exports backups of the replicated state.
//!
//! A backup is a snapshot file that another crate encrypts. It is therefore read sequentially,
//! without seeking and without knowing in advance which cluster it belongs to. The reader checks
//! everything that needs no key: checksums, file hash, record order, record count and digest. This
//! detects corruption and truncation, but does not prove who made the backup.

mod records;

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::sync::Arc;

use model_types::{ClusterId, Lineage};
pub use wal::{Files, RealFiles};

pub use self::records::BackupRecords;
use crate::snapshots::{SnapshotFile, SnapshotIndex, SnapshotReader};
use crate::state::Layer;
pub use crate::state::StateDelta;
use crate::storage::files::{BUFFER_BYTES, corruption_error};
pub use crate::storage::files::{FileReader, FileWriter, publish};
use crate::types::{SnapshotMeta, index_of, term_of};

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
pub fn inspect(mut source: impl Read) -> io::Result<BackupSummary> {
    verify(&mut source).map(|(summary, ..)| summary)
}

fn verify(source: &mut dyn Read) -> io::Result<(BackupSummary, SnapshotMeta, SnapshotIndex)> {
    let mut source = BufReader::with_capacity(BUFFER_BYTES, source);
    let mut reader = SnapshotReader::new(&mut source).map_err(explain_truncation)?;
    let index = reader.verify().map_err(explain_truncation)?;
    Ok((BackupSummary::new(&reader, &index), reader.meta, index))
}

/// Reads only a backup's header, and returns its cluster and its last log index.
pub fn identify(source: &mut dyn Read) -> io::Result<(ClusterId, u64)> {
    let reader = SnapshotReader::new(source).map_err(explain_truncation)?;
    Ok((reader.origin.cluster, index_of(reader.meta.last_log_id.as_ref())))
}

impl BackupRecords {
    /// Verifies a decrypted backup while copying it into the empty file `scratch`.
    pub fn read(source: &mut dyn Read, scratch: File) -> io::Result<(BackupSummary, Self)> {
        let (summary, meta, index) = verify(&mut Tee { source, scratch: &scratch })?;
        let totals = index.totals();
        let file = SnapshotFile {
            path: "the scratch file".into(),
            meta,
            bytes: scratch.metadata()?.len(),
            contents: Arc::new(index),
        };
        Ok((summary, Self::new(Layer::snapshot(Arc::new(scratch), file)?, totals)))
    }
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

    /// Returns the digest of the snapshot's records, as in [`BackupSummary::digest`].
    pub fn digest(&self) -> String {
        self.file.contents.totals().digest.to_hex()
    }

    /// Opens the snapshot's records for reading in place.
    pub fn records(&self) -> io::Result<BackupRecords> {
        let base = Layer::snapshot(self.source.file(), self.file.clone())?;
        Ok(BackupRecords::new(base, self.file.contents.totals()))
    }

    /// Copies the whole snapshot and verifies it on the way. After an error `target` holds no valid
    /// backup; do not publish it.
    pub fn copy_to(self, target: &mut impl Write) -> io::Result<BackupSummary> {
        let mut source = BufReader::with_capacity(BUFFER_BYTES, self.source);
        let mut reader = SnapshotReader::new(&mut source)?;
        reader.copy_to(&self.file.contents, target)?;
        Ok(BackupSummary::new(&reader, &self.file.contents))
    }
}

/// A reader that also writes every byte it reads to a scratch file.
struct Tee<'a> {
    source: &'a mut dyn Read,
    scratch: &'a File,
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.source.read(buffer)?;
        self.scratch.write_all(&buffer[..bytes]).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot write its scratch copy: {error}"))
        })?;
        Ok(bytes)
    }
}

impl BackupSummary {
    fn new(reader: &SnapshotReader<'_>, index: &SnapshotIndex) -> Self {
        let last = reader.meta.last_log_id;
        let totals = index.totals();
        Self {
            cluster: reader.origin.cluster,
            lineage: reader.origin.lineage,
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
