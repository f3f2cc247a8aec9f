//! Reads the backup that a command's arguments name: a file, a folder or a bucket.

mod newer_states;
mod until;

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use backup_store::{BackupFailure, BackupReader, Destination, LoadedBackup, Progress, Selection};
use cli::backup::{StateSelection, Verify};
use crypto::backup::{Identities, IdentityError};
use model::{LaterRevocation, view};
use model_types::{ClusterId, Time};
use outbound::BucketConfig;
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use crate::logging::print_stderr;

/// How many increments are verified between two lines of progress.
const INCREMENTS_PER_REPORT: usize = 500;
/// How far a cluster's clock may be ahead of this machine's.
const CLOCK_SKEW_MAX_MS: u64 = 5 * 60 * 1000;

/// Runs the requests to a bucket, because not every command has a runtime that is free to.
static BUCKET_RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(2).enable_all().build());

/// Why a state is read. It decides what happens if the destination has a newer one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Purpose {
    /// Refuses a superseded cluster, and a single file that has newer increments beside it.
    Restore,
    /// Refuses a superseded cluster in a folder or a bucket, as a restore would.
    Verify,
    /// Chooses this running cluster among several. Nothing supersedes it.
    DrillLive(ClusterId),
    /// Takes something from a state, which need not be the newest.
    Inspect,
}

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
    /// Whether `--until` may also have left out changes from before its time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    may_omit_earlier_changes: bool,
    /// The restores and recoveries that led to the state's cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) origin: Option<String>,
    #[serde(skip)]
    pub(super) other_warnings: Vec<String>,
}

impl Coverage {
    fn of(backup: &LoadedBackup) -> Result<Self, BackupFailure> {
        let history = view::successions(&backup.records);
        let history = history.map_err(|error| BackupFailure::Damaged(error.to_string()))?;
        let chain = backup.chain.clone().unwrap_or_default();
        Ok(Self {
            complete_at: wire::Time(backup.complete_at.0),
            full_backup: backup.chain.is_some().then_some(chain.full_backup),
            increments: chain.increments,
            problems: chain.problems,
            origin: (!history.is_empty()).then(|| backup_store::describe_origin(&history)),
            other_warnings: chain
                .ignored
                .iter()
                .map(|reason| format!("ignored {reason}"))
                .collect(),
            ..Self::default()
        })
    }

    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = vec![("complete up to", self.complete_at.to_string())];
        if let Some(name) = &self.full_backup {
            facts.extend([
                ("full backup", name.clone()),
                ("increments", self.increments.to_string()),
            ]);
        }
        facts.extend(self.origin.clone().map(|origin| ("origin", origin)));
        facts
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let problems =
            self.problems.iter().map(|problem| format!("the state is incomplete: {problem}"));
        let kind = if self.may_omit_earlier_changes {
            "a revocation, possibly from before that time"
        } else {
            "a later revocation"
        };
        let omitted = self.omitted_revocations.iter().flatten().map(|omitted| {
            format!("--until omits {kind}: {}: {}", omitted.subject, omitted.change)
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
pub(super) fn load(
    options: &Verify,
    purpose: Purpose,
) -> Result<(LoadedBackup, Coverage), BackupFailure> {
    let identities = identities(&options.identity).map_err(BackupFailure::Inconclusive)?;
    let scratch = options.scratch.clone().unwrap_or_else(std::env::temp_dir);
    read(&options.file, &identities, options.state, purpose, &|| scratch_file(&scratch))
}

/// Reads and verifies a state. `scratch` creates an empty file for a decrypted full backup.
pub(super) fn read(
    source: &Path,
    identities: &Identities,
    state: StateSelection,
    purpose: Purpose,
    scratch: &dyn Fn() -> io::Result<File>,
) -> Result<(LoadedBackup, Coverage), BackupFailure> {
    let selection = Selection {
        until: state.until.map(|until| Time(until.0)),
        cluster: state.cluster,
        live_cluster: if let Purpose::DrillLive(id) = purpose { Some(id) } else { None },
        accepts_incomplete: state.accept_incomplete,
    };
    let reader = BackupReader { identities, selection, scratch, progress: &TerminalProgress };
    if is_file(source)? {
        let backup = read_file(&reader, source)?;
        let mut coverage = Coverage::of(&backup)?;
        if let Some(parent) = source.parent().filter(|_| !is_stream(source)) {
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            let folder = destination(parent).map_err(BackupFailure::Inconclusive)?;
            newer_states::check_beside_file(
                &reader,
                &folder,
                &backup,
                state,
                purpose,
                &mut coverage,
            )?;
        }
        return Ok((backup, coverage));
    }
    let destination = destination(source).map_err(BackupFailure::Inconclusive)?;
    let backup = reader.read_destination(&destination)?;
    let mut coverage = Coverage::of(&backup)?;
    newer_states::check_successors(&reader, &destination, &backup, state, purpose, &mut coverage)?;
    let has_secret = view::increment_secret(&backup.records).is_ok_and(|secret| secret.is_some());
    if let Some(until) = selection.until {
        until::report_omissions(reader, &destination, &backup, until, &mut coverage);
    } else if has_secret && coverage.increments == 0 {
        let warning = "the cluster has used continuous backup, but this full backup has no increments \
                       here: check that its subfolder was copied too";
        coverage.other_warnings.push(warning.into());
    }
    Ok((backup, coverage))
}

/// Reads and verifies a state, without looking for newer ones.
pub(super) fn read_selected(
    source: &Path,
    identities: &Identities,
    selection: Selection,
    scratch: &Path,
) -> Result<LoadedBackup, BackupFailure> {
    let scratch = &|| scratch_file(scratch);
    let reader = BackupReader { identities, selection, scratch, progress: &TerminalProgress };
    if is_file(source)? {
        return read_file(&reader, source);
    }
    reader.read_destination(&destination(source).map_err(BackupFailure::Inconclusive)?)
}

/// Whether a time of the replicated clock is ahead of this machine's. That clock never goes back,
/// so it stands still until the true time has caught up.
pub(super) fn is_in_future(time: wire::Time) -> bool {
    time.0.saturating_sub(wire::Time::now().0) > CLOCK_SKEW_MAX_MS
}

pub(super) fn is_file(source: &Path) -> Result<bool, BackupFailure> {
    if is_bucket(source) {
        return Ok(source.extension().is_some_and(|end| end == "age" || end == "increment"));
    }
    backup_store::with_timeout(source, |path| Ok(!path.is_dir()))
        .map_err(|error| BackupFailure::inconclusive(&source.display(), &error))
}

/// Whether the path names an inherited descriptor. Its writer may take any time, and it has no folder.
fn is_stream(path: &Path) -> bool {
    path == Path::new("-")
        || ["/dev/stdin", "/dev/fd", "/proc/self/fd"].iter().any(|start| path.starts_with(start))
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
    if !is_stream(path) {
        let (file, bytes) = backup_store::open_file(path).map_err(|error| {
            if name.contains("://") && error.kind() == io::ErrorKind::NotFound {
                return BackupFailure::inconclusive(&name, &"a URL must be `s3://BUCKET/PREFIX`");
            }
            unreadable(error)
        })?;
        return reader.read_file(&name, file, bytes);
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

/// Reads the private keys in all of `files`.
pub(super) fn identities(files: &[PathBuf]) -> Result<Identities, String> {
    let mut all = Identities::default();
    for file in files {
        all.append(&read_identity_file(file)?);
    }
    Ok(all)
}

fn read_identity_file(identity: &Path) -> Result<Identities, String> {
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
