//! Reads the most recent state from a backup file or a destination, and verifies it.

mod catalog;
mod chain_reader;
mod clusters;
mod material;
mod parallel;
mod plan;
mod problem;

use std::fmt::Display;
use std::fs::File;
use std::io::{self, ErrorKind, Read};

use crypto::backup::{DecryptingReader, Identities, OpenError};
use model::{Cluster, view};
use model_types::{ClusterId, Time};
use raft_store::backup::{BackupRecords, BackupSummary};

use self::catalog::Catalog;
pub use self::clusters::{Relatives, describe_origin};
pub use self::material::MissingMaterial;
use crate::destination::Destination;
use crate::names::format_time;

/// Which state to read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection {
    /// Leave out every change after this time.
    pub until: Option<Time>,
    /// Required if the destination has backups of several clusters.
    pub cluster: Option<ClusterId>,
    /// The cluster to choose among several, unless `cluster` is set.
    pub live_cluster: Option<ClusterId>,
    /// Use the most recent state that verifies, even if later files are missing or damaged.
    pub accepts_incomplete: bool,
}

/// Receives reports about a long read.
pub trait Progress {
    /// Returns a reader that tracks the reading of a full backup of this size.
    fn full_backup(&self, source: Box<dyn Read>, bytes: u64) -> Box<dyn Read>;

    /// Reports that `done` of `total` increments are verified.
    fn increments(&self, done: usize, total: usize);
}

/// Decrypts and verifies backups. The keys in them stay wrapped.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it consists mostly of callbacks")]
pub struct BackupReader<'a> {
    pub identities: &'a Identities,
    pub selection: Selection,
    /// Creates an empty file for the decrypted full backup.
    pub scratch: &'a dyn Fn() -> io::Result<File>,
    pub progress: &'a dyn Progress,
}

/// A state that was fully read and verified.
#[derive(Debug)]
pub struct LoadedBackup {
    pub records: BackupRecords,
    pub summary: BackupSummary,
    pub cluster: Cluster,
    /// The state has every change up to this time, and no later one.
    pub complete_at: Time,
    /// `None` if a single file was read.
    pub chain: Option<ChainSummary>,
}

/// Which files of a destination a state was read from.
#[derive(Clone, Debug, Default)]
pub struct ChainSummary {
    pub full_backup: String,
    pub increments: usize,
    /// The gaps and damaged files that [`Selection::accepts_incomplete`] tolerated.
    pub problems: Vec<String>,
    /// Files that look like backups, but are unreadable and not needed, each with the reason.
    pub ignored: Vec<String>,
    /// Whether the first change that [`Selection::until`] leaves out is known to be after that time.
    pub is_complete_at_until: bool,
    has_other_clusters: bool,
}

/// Why a backup could not be read or rehearsed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BackupFailure {
    /// The backup would fail on any machine.
    #[error("{0}")]
    Damaged(String),
    /// The cause is this machine, this program or an argument, so the backup may be intact.
    #[error("{0}")]
    Inconclusive(String),
}

impl BackupFailure {
    fn damaged(file: &dyn Display, cause: &dyn Display) -> Self {
        Self::Damaged(format!("{file}: {cause}"))
    }

    /// Blames the machine or an argument for a failure with `file`.
    pub fn inconclusive(file: &dyn Display, cause: &dyn Display) -> Self {
        Self::Inconclusive(format!("{file}: {cause}"))
    }

    fn append(mut self, more: &str) -> Self {
        let (Self::Damaged(text) | Self::Inconclusive(text)) = &mut self;
        text.push_str(more);
        self
    }

    fn of_read(file: &dyn Display, error: &io::Error) -> Self {
        if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) {
            Self::damaged(file, error)
        } else {
            Self::inconclusive(file, error)
        }
    }

    fn of_open(file: &dyn Display, error: &OpenError) -> Self {
        match error {
            OpenError::NotABackup => Self::damaged(file, error),
            OpenError::OtherRecipients | OpenError::Io(_) => Self::inconclusive(file, error),
        }
    }
}

/// Opens an encrypted file. `name` is for error messages.
pub fn decrypt(
    name: &str,
    source: Box<dyn Read>,
    identities: &Identities,
) -> Result<DecryptingReader<Box<dyn Read>>, BackupFailure> {
    DecryptingReader::start(identities, source)
        .map_err(|error| BackupFailure::of_open(&name, &error))
}

impl BackupReader<'_> {
    /// Reads the most recent state of one cluster from a folder or a bucket.
    pub fn read_destination(&self, source: &Destination) -> Result<LoadedBackup, BackupFailure> {
        let catalog = Catalog::read(source, self.identities, &|_| true)?;
        if catalog.chains.is_empty() {
            let unreadable = catalog.unidentified.iter().map(|problem| problem.failure.to_string());
            let reasons = abridge(unreadable.chain(catalog.ignored).collect());
            let cause = "it has no backup: name the folder or prefix that directly holds `strongroom-*.age`";
            let lines = [vec![cause.to_owned()], reasons].concat();
            return Err(BackupFailure::inconclusive(source, &lines.join("\n  ")));
        }
        let mut others = catalog.clusters();
        let cluster = catalog.choose(self.selection).map_err(|error| {
            let list = self.describe_clusters(source, &catalog, others.clone());
            BackupFailure::inconclusive(source, &error).append(&list)
        })?;
        others.retain(|other| Some(*other) != cluster);
        match self.read_chains(source, catalog.of_cluster(source, cluster)) {
            Ok(mut backup) => {
                backup.chain.get_or_insert_default().has_other_clusters = !others.is_empty();
                Ok(backup)
            }
            // The time may be that of a predecessor.
            Err(failure) if self.selection.until.is_some() && !others.is_empty() => Err(failure
                .append(". It also has backups of these clusters, which --cluster can choose:")
                .append(&self.describe_clusters(source, &catalog, others))),
            Err(failure) => Err(failure),
        }
    }

    /// Reads one full backup without its increments. `name` is for error messages.
    pub fn read_file(
        &self,
        name: &str,
        source: Box<dyn Read>,
        bytes: u64,
    ) -> Result<LoadedBackup, BackupFailure> {
        let source = self.progress.full_backup(source, bytes);
        let backup = self.verify_full(name, &mut decrypt(name, source, self.identities)?)?;
        let cause = if self.selection.cluster.is_some_and(|id| id != backup.cluster.id) {
            format!("it is a backup of the cluster {}, not of --cluster", backup.cluster.id)
        } else if self.is_too_recent(&backup) {
            let at = format_time(backup.complete_at);
            format!("its state is from {at}, which is after --until: name a folder or a bucket")
        } else {
            return Ok(backup);
        };
        Err(BackupFailure::inconclusive(&name, &cause))
    }

    fn verify_full(
        &self,
        name: &str,
        source: &mut dyn Read,
    ) -> Result<LoadedBackup, BackupFailure> {
        let scratch =
            (self.scratch)().map_err(|error| BackupFailure::Inconclusive(error.to_string()))?;
        let (summary, records) = BackupRecords::read(source, scratch)
            .map_err(|error| BackupFailure::of_read(&name, &error))?;
        LoadedBackup::new(name, records, summary)
    }

    fn is_too_recent(&self, backup: &LoadedBackup) -> bool {
        self.selection.until.is_some_and(|until| backup.complete_at > until)
    }
}

/// Shortens a list of files for a message.
fn abridge(mut lines: Vec<String>) -> Vec<String> {
    const LINES_MAX: usize = 20;
    if lines.len() > LINES_MAX {
        let more = lines.len() - LINES_MAX;
        lines.truncate(LINES_MAX);
        lines.push(format!("{more} more files"));
    }
    lines
}

impl LoadedBackup {
    /// Checks that the records belong to the cluster in `summary`, and have a supported format.
    pub fn new(
        name: &str,
        records: BackupRecords,
        summary: BackupSummary,
    ) -> Result<Self, BackupFailure> {
        let damaged = |cause: &dyn Display| BackupFailure::damaged(&name, cause);
        let cluster = view::cluster(&records).map_err(|error| damaged(&error))?;
        let cluster = cluster.ok_or_else(|| damaged(&"it holds no cluster"))?;
        if (cluster.id, cluster.lineage) != (summary.cluster, summary.lineage) {
            return Err(damaged(&"its records belong to another cluster than its header"));
        }
        model::check_format_supported(cluster.format, model::FORMAT)
            .map_err(|newer| BackupFailure::inconclusive(&name, &newer))?;
        let complete_at = view::now(&records).map_err(|error| damaged(&error))?;
        Ok(Self { records, summary, cluster, complete_at, chain: None })
    }
}
