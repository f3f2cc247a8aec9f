//! Reads the backup that a command's arguments name: a file, a folder or a bucket.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::LazyLock;

use backup_store::{
    BackupFailure, BackupReader, ChainName, Destination, LoadedBackup, Progress, Selection,
};
use cli::backup::{StateSelection, Verify};
use crypto::backup::{Identities, IdentityError};
use model::LaterRevocation;
use model_types::Time;
use outbound::BucketConfig;
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use super::key_counts::KeyCounts;
use crate::logging::print_stderr;

/// How many increments are verified between two lines of progress.
const INCREMENTS_PER_REPORT: usize = 500;

/// Runs the requests to a bucket, because not every command has a runtime that is free to.
static BUCKET_RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(2).enable_all().build());

/// Which changes a loaded state contains, as the commands report it.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Coverage {
    /// The state has every change up to this time.
    pub(super) complete_at: wire::Time,
    /// The full backup that was chosen from a folder or a bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) full_backup: Option<String>,
    pub(super) increments: usize,
    /// The gaps and damaged files that `--accept-incomplete` tolerated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) problems: Vec<String>,
    /// With `--until`, what the source's most recent state has revoked since.
    #[serde(skip_serializing_if = "Option::is_none")]
    omitted_revocations: Option<Vec<LaterRevocation>>,
    #[serde(skip)]
    pub(super) other_warnings: Vec<String>,
}

impl Coverage {
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = vec![("complete up to", self.complete_at.to_string())];
        if let Some(name) = &self.full_backup {
            facts.extend([
                ("full backup", name.clone()),
                ("increments", self.increments.to_string()),
            ]);
        }
        facts
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let problems =
            self.problems.iter().map(|problem| format!("the state is incomplete: {problem}"));
        let omitted = self.omitted_revocations.iter().flatten().map(|omitted| {
            format!("--until omits a later revocation: {}: {}", omitted.subject, omitted.change)
        });
        problems.chain(omitted).chain(self.other_warnings.iter().cloned()).collect()
    }

    pub(super) fn print_warnings(&self) {
        for warning in self.warnings() {
            print_stderr(format_args!("warning: {warning}"));
        }
    }
}

/// Reads and verifies the state that the arguments of `backup verify` or `backup drill` name.
pub(super) fn load(options: &Verify) -> Result<(LoadedBackup, Coverage), BackupFailure> {
    let identities = identities(&options.identity).map_err(BackupFailure::Inconclusive)?;
    let scratch = options.scratch.clone().unwrap_or_else(std::env::temp_dir);
    read(&options.file, &identities, options.state, &|| scratch_file(&scratch))
}

/// Reads and verifies a state. `scratch` creates an empty file for a decrypted full backup.
pub(super) fn read(
    source: &Path,
    identities: &Identities,
    state: StateSelection,
    scratch: &dyn Fn() -> io::Result<File>,
) -> Result<(LoadedBackup, Coverage), BackupFailure> {
    let selection = Selection {
        until: state.until.map(|until| Time(until.0)),
        cluster: state.cluster,
        accepts_incomplete: state.accept_incomplete,
    };
    let reader = BackupReader { identities, selection, scratch, progress: &TerminalProgress };
    let is_file = if is_bucket(source) {
        source.extension().is_some_and(|extension| extension == "age" || extension == "increment")
    } else {
        !source.is_dir()
    };
    if is_file {
        let backup = read_file(&reader, source)?;
        let complete_at = wire::Time(backup.complete_at.0);
        let other_warnings = later_changes_warning(source, &backup).into_iter().collect();
        return Ok((backup, Coverage { complete_at, other_warnings, ..Coverage::default() }));
    }
    let destination = destination(source).map_err(BackupFailure::Inconclusive)?;
    let backup = reader.read_destination(&destination)?;
    let chain = backup.chain.clone().unwrap_or_default();
    let mut coverage = Coverage {
        complete_at: wire::Time(backup.complete_at.0),
        full_backup: Some(chain.full_backup),
        increments: chain.increments,
        problems: chain.problems,
        omitted_revocations: None,
        other_warnings: chain.ignored.iter().map(|reason| format!("ignored {reason}")).collect(),
    };
    let has_secret =
        model::view::increment_secret(&backup.records).is_ok_and(|secret| secret.is_some());
    if has_secret && chain.increments == 0 && selection.until.is_none() {
        let warning = "the cluster has used continuous backup, but this full backup has no increments \
                       here: check that its subfolder was copied too";
        coverage.other_warnings.push(warning.into());
    }
    if selection.until.is_some() {
        // Damage after the chosen time may be the very reason for `--until`, so it only warns.
        let problems = compare_with_newest(reader, &destination, &backup, &mut coverage)
            .unwrap_or_else(|failure| vec![failure.to_string()]);
        let warn = |problem| {
            format!("--until may omit keys and revocations that are not listed: {problem}")
        };
        coverage.other_warnings.extend(problems.iter().map(warn));
    }
    Ok((backup, coverage))
}

/// Warns if the folder or prefix of a single backup file has increments that continue it.
fn later_changes_warning(file: &Path, backup: &LoadedBackup) -> Option<String> {
    let parent = file.parent().filter(|_| file != Path::new("-"))?;
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
    let entries = destination(parent).ok()?.list("", None).ok()?;
    let mut chains = entries.iter().filter_map(|entry| ChainName::parse(entry.name()));
    chains
        .any(|chain| chain.cluster == backup.cluster.id && chain.base.index >= backup.summary.index)
        .then(|| {
            format!(
                "this file lacks the later keys and revocations that are stored beside it: name {} to include them",
                parent.display()
            )
        })
}

/// Adds to `coverage` what `backup` lacks of the most recent state. Returns that state's problems.
fn compare_with_newest(
    reader: BackupReader<'_>,
    source: &Destination,
    backup: &LoadedBackup,
    coverage: &mut Coverage,
) -> Result<Vec<String>, BackupFailure> {
    let selection =
        Selection { until: None, cluster: Some(backup.cluster.id), accepts_incomplete: true };
    let newest = BackupReader { selection, ..reader }.read_destination(source)?;
    let unreadable = |error| BackupFailure::inconclusive(source, &error);
    let omitted = model::later_revocations(&backup.records, &newest.records).map_err(unreadable)?;
    coverage.omitted_revocations = Some(omitted.into_iter().collect());
    let before = KeyCounts::count(&backup.records).map_err(unreadable)?;
    let after = KeyCounts::count(&newest.records).map_err(unreadable)?;
    let problems = newest.chain.unwrap_or_default().problems;
    if newest.summary.index == backup.summary.index && problems.is_empty() {
        coverage.other_warnings.push("--until omits nothing: this is the most recent state".into());
    } else if after.versions > before.versions {
        coverage.other_warnings.push(format!(
            "--until omits later key material, so the data under it will not decrypt (keys: {}, key versions: {})",
            after.keys.saturating_sub(before.keys),
            after.versions - before.versions
        ));
    }
    Ok(problems)
}

fn read_file(reader: &BackupReader<'_>, path: &Path) -> Result<LoadedBackup, BackupFailure> {
    let name = path.display().to_string();
    if path.extension().is_some_and(|extension| extension == "increment") {
        let cause =
            "an increment cannot be read alone: name the folder that holds the full backups";
        return Err(BackupFailure::inconclusive(&name, &cause));
    }
    let unreadable = |error: io::Error| BackupFailure::inconclusive(&name, &error);
    if let Some((prefix, object)) = name.rsplit_once('/').filter(|_| is_bucket(path)) {
        let bucket = destination(Path::new(prefix)).map_err(BackupFailure::Inconclusive)?;
        let entries = bucket.list("", None).map_err(unreadable)?;
        let entry = entries.iter().find(|entry| entry.path == object);
        let entry = entry.ok_or_else(|| BackupFailure::inconclusive(&name, &"no such object"))?;
        let bytes = bucket.size(entry).map_err(unreadable)?;
        return reader.read_file(&name, bucket.open(entry).map_err(unreadable)?, bytes);
    }
    if name.contains("://") && !path.exists() {
        return Err(BackupFailure::inconclusive(&name, &"a URL must be `s3://BUCKET/PREFIX`"));
    }
    let file = if path == Path::new("-") {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    let file = file.map_err(unreadable)?;
    let bytes = file.metadata().map_err(unreadable)?.len();
    reader.read_file(&name, Box::new(file), bytes)
}

/// Opens a folder, or a bucket with the settings in AWS's environment variables.
pub(super) fn destination(source: &Path) -> Result<Destination, String> {
    if !is_bucket(source) {
        return Ok(Destination::folder(source.to_owned()));
    }
    let url = source.to_string_lossy();
    let config = BucketConfig::from_environment(&url).map_err(|error| format!("{url}: {error}"))?;
    let runtime = BUCKET_RUNTIME.as_ref().map_err(ToString::to_string)?;
    Ok(Destination::bucket(config, runtime.handle().clone()))
}

fn is_bucket(source: &Path) -> bool {
    source.to_string_lossy().starts_with("s3://")
}

/// Creates a file without a name, which disappears even if the process is killed.
pub(super) fn scratch_file(dir: &Path) -> io::Result<File> {
    tempfile::tempfile_in(dir).map_err(|error| {
        io::Error::other(format!("cannot create a scratch file in {}: {error}", dir.display()))
    })
}

pub(super) fn identities(identity: &Path) -> Result<Identities, String> {
    let to_error =
        |path: &Path, error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let secret = files::read(identity).map_err(|read_error| read_error.to_string())?;
    // Detect a private key file that is itself encrypted with age. Do this before decoding the file
    // as text, which would fail with a less helpful error.
    if secret.starts_with(b"age-encryption.org/") {
        Err(to_error(identity, &IdentityError::Encrypted))
    } else {
        let secret = files::decode_text(&secret).map_err(|reason| to_error(identity, &reason))?;
        Identities::parse(&secret).map_err(|error| to_error(identity, &error))
    }
}

struct TerminalProgress;

impl Progress for TerminalProgress {
    fn full_backup(&self, source: Box<dyn Read>, bytes: u64) -> Box<dyn Read> {
        Box::new(cli::progress(bytes).wrap_read(source))
    }

    fn increments(&self, done: usize, total: usize) {
        if done.is_multiple_of(INCREMENTS_PER_REPORT) {
            print_stderr(format_args!("verified {done} of {total} increments"));
        }
    }
}
