//! `backup verify`: reads a backup as `restore` does, and reports its contents.
//!
//! It works offline and checks only internal consistency. It does not prove that a cluster made the
//! backup, because anyone can encrypt to a public key.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;

use cli::backup::Verify;
use cli::{CliError, GlobalOptions, facts};
use crypto::backup::{DecryptingReader, Identities, IdentityError, OpenError};
use model::{Cluster, view};
use raft_store::backup::{BackupRecords, BackupSummary};
use serde::Serialize;

use super::key_counts::KeyCounts;
use super::kits::{CoveringKit, covering_kits};
use crate::logging::print_stderr;

/// A summary of a verified backup's contents.
#[derive(Serialize)]
struct BackupReport {
    cluster_id: String,
    lineage_id: String,
    format: u16,
    index: u64,
    term: u64,
    #[serde(flatten)]
    census: KeyCounts,
    records: u64,
    bytes: u64,
    state_digest: String,
    /// The kits that can restore this backup without an HSM of its cluster.
    recovery_kits: Vec<CoveringKit>,
}

pub(crate) fn verify(options: &Verify, global: &GlobalOptions) -> ExitCode {
    let printed = verify_backup(options).and_then(|verified| {
        if verified.recovery_kits.is_empty() {
            print_stderr(
                "warning: no recovery kit opens this backup, so it is useless without an HSM of its \
                 cluster. Take a new backup after `strongroom recovery-kit create`",
            );
        }
        global.show(&verified, |verified| {
            facts([
                ("cluster", verified.cluster_id.clone()),
                ("lineage", verified.lineage_id.clone()),
                ("format", verified.format.to_string()),
                ("index", verified.index.to_string()),
                ("term", verified.term.to_string()),
                ("keys", verified.census.keys.to_string()),
                ("records", format!("{} ({} bytes)", verified.records, verified.bytes)),
                ("state digest", verified.state_digest.clone()),
                ("namespaces with keys", verified.census.keys_by_namespace.len().to_string()),
                ("recovery kits", describe_kits(&verified.recovery_kits)),
            ])
        })
    });
    match printed {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn describe_kits(kits: &[CoveringKit]) -> String {
    let describe =
        |kit: &CoveringKit| format!("{} ({})", kit.id, kit.name.as_deref().unwrap_or("dropped"));
    let kits: Vec<_> = kits.iter().map(describe).collect();
    if kits.is_empty() { "none".into() } else { kits.join(", ") }
}

fn verify_backup(options: &Verify) -> Result<BackupReport, CliError> {
    let LoadedBackup { records, summary, cluster } = load(options).map_err(CliError::local)?;
    let to_error =
        |error: String| CliError::local(format_args!("{}: {error}", options.file.display()));
    let key_counts = KeyCounts::count(&records).map_err(|error| to_error(error.to_string()))?;
    Ok(BackupReport {
        cluster_id: summary.cluster.to_string(),
        lineage_id: summary.lineage.to_string(),
        format: cluster.format,
        index: summary.index,
        term: summary.term,
        census: key_counts,
        records: summary.records,
        bytes: summary.bytes,
        state_digest: summary.digest,
        recovery_kits: covering_kits(&records).map_err(to_error)?,
    })
}

/// A backup that was fully read and verified.
pub(crate) struct LoadedBackup {
    pub(crate) records: BackupRecords,
    pub(crate) summary: BackupSummary,
    pub(crate) cluster: Cluster,
}

/// Why a backup could not be read or rehearsed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupFailure {
    /// The backup would fail on any machine.
    #[error("{0}")]
    Damaged(String),
    /// The cause is this machine, this program or an argument, so the backup may be intact.
    #[error("{0}")]
    Inconclusive(String),
}

/// Reads and verifies the backup that a command's arguments name.
pub(super) fn load(
    Verify { file, identity, scratch }: &Verify,
) -> Result<LoadedBackup, BackupFailure> {
    let identities = identities(identity).map_err(BackupFailure::Inconclusive)?;
    let scratch = scratch_file(&scratch.clone().unwrap_or_else(std::env::temp_dir));
    read_backup(file, &identities, scratch.map_err(BackupFailure::Inconclusive)?)
}

/// Decrypts a backup into the empty file `scratch`, and verifies it. The keys in it stay wrapped.
pub(crate) fn read_backup(
    file: &Path,
    identities: &Identities,
    scratch: File,
) -> Result<LoadedBackup, BackupFailure> {
    let describe = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let read = BackupRecords::read(&mut open(file, identities)?, scratch);
    let (summary, records) = read.map_err(|error| {
        if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) {
            BackupFailure::Damaged(describe(&error))
        } else {
            BackupFailure::Inconclusive(describe(&error))
        }
    })?;
    let cluster = check_cluster(&records, &summary)
        .map_err(|error| BackupFailure::Damaged(describe(&error)))?;
    model::check_format_supported(cluster.format, model::FORMAT)
        .map_err(|newer| BackupFailure::Inconclusive(describe(&newer)))?;
    Ok(LoadedBackup { records, summary, cluster })
}

/// Creates a file without a name, which disappears even if the process is killed.
pub(crate) fn scratch_file(dir: &Path) -> Result<File, String> {
    tempfile::tempfile_in(dir)
        .map_err(|error| format!("cannot create a scratch file in {}: {error}", dir.display()))
}

/// Opens a backup file as a decrypting reader.
pub(crate) fn open(
    file: &Path,
    identities: &Identities,
) -> Result<impl Read + use<>, BackupFailure> {
    let describe = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let unreadable = |error: std::io::Error| BackupFailure::Inconclusive(describe(&error));
    let source = if file == Path::new("-") {
        std::io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(file)
    };
    let source = source.map_err(unreadable)?;
    let bytes = source.metadata().map_err(unreadable)?.len();
    DecryptingReader::start(identities, cli::progress(bytes).wrap_read(source)).map_err(|error| {
        match error {
            OpenError::NotABackup => BackupFailure::Damaged(describe(&error)),
            OpenError::OtherRecipients | OpenError::Io(_) => {
                BackupFailure::Inconclusive(describe(&error))
            }
        }
    })
}

pub(crate) fn identities(identity: &Path) -> Result<Identities, String> {
    let to_error =
        |path: &Path, error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let secret = files::read(identity).map_err(|read_error| read_error.to_string())?;
    // Detect a private key file that is itself encrypted with age. Do this before decoding the file
    // as text, which would fail with a less helpful error.
    if secret.starts_with(b"age-encryption.org/") {
        Err(to_error(identity, &IdentityError::Encrypted))
    } else {
        let secret = files::text(secret).map_err(|reason| to_error(identity, &reason))?;
        Identities::parse(&secret).map_err(|error| to_error(identity, &error))
    }
}

/// Returns a backup's cluster record, which must belong to the cluster that its header names.
fn check_cluster(records: &BackupRecords, summary: &BackupSummary) -> Result<Cluster, String> {
    let cluster = view::cluster(records).map_err(|error| error.to_string())?;
    let cluster = cluster.ok_or("it holds no cluster")?;
    if (cluster.id, cluster.lineage) != (summary.cluster, summary.lineage) {
        return Err("its records belong to another cluster than its header".into());
    }
    Ok(cluster)
}
