//! The `backup` commands: download an encrypted backup, generate backup keys, and export the list
//! of revoked keys that a restore must not revive.
//!
//! A node creates and encrypts the backup; this crate cannot decrypt it. `backup verify` and
//! `backup drill` need the storage layer, so the `node` crate implements them.

mod now;

use std::ffi::OsStr;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};
use crypto::backup::{Identities, Recipient, check_recipients};
use crypto::sign::OperatorKey;
use crypto::signed::{SignedStatement, TOMBSTONES};
use indicatif::ProgressBar;
use model_types::ClusterId;
use model_types::limits::BACKUP_FILE_NAME_MAX;
use model_types::text::is_plain_line;
use tokio::runtime::Handle;
use wire::MakeBackup;

use crate::display::output::notice;
use crate::display::progress::progress;
use crate::display::target::{OutputTarget, STDIO_PATH};
use crate::operations::file::transfer;
use crate::{CliError, GlobalOptions, kit};

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Backup {
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    take: CreateOptions,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Have the cluster store a full backup in its configured destination, wait for it, and print its
    /// name
    Now {
        /// Confirm that the earlier backups were removed from the backup folder on purpose
        #[arg(long)]
        new_folder: bool,
    },
    /// Check a backup on this machine, without a cluster, and show its content
    Verify {
        #[command(flatten)]
        backup: Verify,
        /// Succeed even if no recovery kit opens the backup, so that only a member's HSM can
        #[arg(long)]
        without_kit: bool,
    },
    /// Rehearse a restore on this machine with a recovery kit, and unwrap every key version
    ///
    /// The drill restores the backup into a temporary node, which it then removes. It needs no
    /// cluster, configuration or operator key. Every key passes through this machine's memory.
    /// Exits with 0 if the drill passes, 2 if the backup is damaged or the kit does not open it,
    /// and 1 if there is no result, for example because the disk is full.
    Drill(Drill),
    /// Create a key pair for backups, and print the public key
    ///
    /// The key is a hybrid post-quantum age key (ML-KEM-768 and X25519), whose public key is one
    /// line of 1,959 characters.
    Keygen {
        /// The file for the private key; it must not exist
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
        out: PathBuf,
        /// Create an X25519 key, which Strongroom 0.5 and age before 1.3 can use, but which does not
        /// resist a quantum computer
        #[arg(long)]
        classic: bool,
    },
    /// Write a signed list of all compromised, disabled and destroyed keys, so that `restore` does
    /// not make them usable again
    Tombstones(Tombstones),
}

/// The arguments of `backup verify`.
#[derive(Args, Debug)]
pub struct Verify {
    /// A backup file, `-` for stdin, or a folder or `s3://BUCKET/PREFIX` with backups and increments
    #[arg(value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// A file with the private key that opens the backup; repeatable
    #[arg(long, short, value_name = "FILE", required = true, value_hint = ValueHint::FilePath)]
    pub identity: Vec<PathBuf>,
    /// An existing directory for temporary files: the size of the backup, and twice that for a drill
    #[arg(long, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    pub scratch: Option<PathBuf>,
    #[command(flatten)]
    pub state: StateSelection,
}

/// The arguments that choose a state from a folder or a bucket.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct StateSelection {
    /// Leave out the changes after this time, such as `2030-01-31T12:00:00Z` or `2h` (ago), and list
    /// the revocations among them
    #[arg(long, value_name = "TIME", value_parser = crate::input::values::period_start)]
    pub until: Option<wire::Time>,
    /// The cluster whose backups to use, if the folder or bucket has those of several
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    pub cluster: Option<ClusterId>,
    /// If a file is missing, damaged or archived, use the last state before it; or restore one file
    /// although newer increments are beside it. Later keys and revocations are lost
    #[arg(long)]
    pub accept_incomplete: bool,
    /// Use a cluster although another was restored or recovered from it and has more keys, which is
    /// right if that one was a rehearsal
    #[arg(long)]
    pub accept_superseded: bool,
}

pub(crate) fn cluster_id(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::parse(text.trim()).ok_or("a cluster id must have 32 hexadecimal digits")
}

/// The arguments of `backup drill`.
#[derive(Args, Debug)]
pub struct Drill {
    #[command(flatten)]
    pub backup: Verify,
    /// The files with the secret shares of a recovery kit, as many as the kit requires; repeatable
    #[arg(long = "share", value_name = "FILE", num_args = 1.., required = true,
        value_hint = ValueHint::FilePath)]
    pub shares: Vec<PathBuf>,
    /// Record the result, passed or failed, in the live cluster's audit log. That cluster is the
    /// default for `--cluster`
    #[arg(long)]
    pub record: bool,
}

#[derive(Args, Debug)]
struct CreateOptions {
    /// A public key to encrypt for: hybrid (`age1pq1...`), or X25519 (`age1...` or raw in base64);
    /// repeat it, or separate several of one kind with commas
    #[arg(long = "recipient", short = 'r', value_name = "KEY")]
    recipients: Vec<String>,
    /// A file with public keys to encrypt for, one per line
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    recipients_file: Option<PathBuf>,
    /// The file to write, `-` for stdout
    #[arg(long, default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long, short)]
    force: bool,
    /// Succeed even if no recovery kit opens the backup, so that only a member's HSM can
    #[arg(long)]
    without_kit: bool,
}

/// Why a backup fails although it is whole.
pub const WITHOUT_KIT: &str = "no recovery kit opens this backup, so it is useless without an HSM of its \
                               cluster. Take a new one after `strongroom recovery-kit create`, or accept \
                               it with --without-kit";

#[derive(Args, Debug)]
pub struct Tombstones {
    /// An operator's private key (Ed25519, PKCS#8 PEM); repeat for each signer on this machine. The others
    /// sign the file with `operator sign`
    #[arg(long = "operator-key", env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    operator_keys: Vec<PathBuf>,
    /// The file to write, `-` for stdout
    #[arg(long, default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long, short)]
    force: bool,
}

pub(crate) async fn run(backup: Backup, global: &GlobalOptions) -> Result<(), CliError> {
    match backup.command {
        None => take(backup.take, global).await,
        Some(Command::Keygen { out, classic: false }) => keygen(&out, &Identities::generate()),
        Some(Command::Keygen { out, classic: true }) => {
            keygen(&out, &Identities::generate_classic())
        }
        Some(Command::Now { new_folder }) => now::run(new_folder, global).await,
        Some(Command::Tombstones(tombstones)) => sign_tombstones(tombstones, global).await,
        Some(Command::Verify { .. } | Command::Drill(_)) => {
            Err(CliError::local("this program cannot open a backup: use `strongroom`"))
        }
    }
}

async fn take(options: CreateOptions, global: &GlobalOptions) -> Result<(), CliError> {
    let recipients = recipients(&options)?;
    let target = OutputTarget::open(&options.out, 0o600, options.force)?;
    if target.is_terminal() {
        return Err(CliError::local("a backup cannot go to a terminal: name a file with --out"));
    }
    let client = global.client()?;
    let spinner = ProgressBar::new_spinner().with_message("the node is writing a snapshot");
    spinner.enable_steady_tick(Duration::from_millis(200));
    let request = MakeBackup { recipients };
    let file = options.out.file_name().filter(|name| *name != STDIO_PATH);
    let file = file.map(OsStr::to_string_lossy);
    // Omit a file name that the cluster would reject, so that the backup is still made.
    let file = file.filter(|name| name.len() <= BACKUP_FILE_NAME_MAX && is_plain_line(name));
    let download = client.backup(&request, file.as_deref()).await;
    spinner.finish_and_clear();
    let mut download = download?;
    let node = crate::admin::node::responder(download.head());
    let index = download.head().index;
    let lacks_kit = download.head().without_kit && !options.without_kit;
    let bar = progress(download.length().unwrap_or(0));
    let runtime = Handle::current();
    transfer(target.temporary().map(Into::into), bar, move |bar| {
        let mut target = target;
        while let Some(chunk) = runtime.block_on(download.next())? {
            target.write_all(&chunk).map_err(CliError::local)?;
            bar.inc(chunk.len() as u64);
        }
        target.finish().map_err(CliError::local)
    })
    .await?;
    let index = index.unwrap_or_default();
    notice(format!("{node} made a backup of everything up to index {index}"));
    if lacks_kit {
        Err(CliError::local(format!("the file is written, but {WITHOUT_KIT}")))
    } else {
        Ok(())
    }
}

/// Parses the backup's recipient keys, so that mistakes are caught before contacting the cluster.
fn recipients(options: &CreateOptions) -> Result<Vec<String>, CliError> {
    let mut texts: Vec<(String, String)> =
        options.recipients.iter().map(|text| ("--recipient".to_owned(), text.clone())).collect();
    if let Some(path) = &options.recipients_file {
        let text = files::read_text(path).map_err(CliError::unreadable)?;
        let location = |at| format!("{}:{at}", path.display());
        texts.extend(files::entries(&text).map(|(at, entry)| (location(at), entry.to_owned())));
    }
    if texts.is_empty() {
        return Err(CliError::local("a backup needs --recipient or --recipients-file"));
    }
    let parse = |(location, text): (String, String)| {
        text.parse().map_err(|error| CliError::local(format_args!("{location}: {error}")))
    };
    let split = |(location, list): &(String, String)| -> Vec<_> {
        list.split(',').map(|text| (location.clone(), text.trim().to_owned())).collect()
    };
    let parsed: Vec<Recipient> =
        texts.iter().flat_map(split).map(parse).collect::<Result<_, _>>()?;
    check_recipients(&parsed)
        .map_err(|error| CliError::local(format_args!("recipients: {error}")))?;
    Ok(parsed.iter().map(Recipient::to_string).collect())
}

fn keygen(out: &Path, identities: &Identities) -> Result<(), CliError> {
    if out.as_os_str() == STDIO_PATH {
        return Err(CliError::local("name a file for the private key with --out"));
    }
    // Never overwrite an existing file: it may hold the only key to a backup.
    let mut target = OutputTarget::create(out, 0o600)?;
    let written = target.write_all(identities.to_file().as_bytes());
    written.and_then(|()| target.finish()).map_err(CliError::local)?;
    notice(format!(
        "keep {} away from the cluster: it opens every backup for this public key",
        out.display()
    ));
    crate::display::output::print(&identities.recipients()[0].to_string())
}

async fn fetch_tombstones(client: &client::Client) -> Result<wire::TombstoneList, CliError> {
    // The keys come first, so that the whole list is complete up to their log index.
    let keys = client.tombstones().await?;
    Ok(wire::TombstoneList { keys, access: Some(client.access_tombstones().await?) })
}

async fn sign_tombstones(tombstones: Tombstones, global: &GlobalOptions) -> Result<(), CliError> {
    let Tombstones { operator_keys, out, force } = tombstones;
    let keys = kit::operator_keys(&operator_keys)?;
    let mut target = OutputTarget::open(&out, 0o644, force)?;
    let client = global.client()?;
    let list = fetch_tombstones(&client).await?;
    let forbidden = &list.keys;
    let statement = serde_json::to_vec(&list).map_err(CliError::local)?;
    let mut signed = SignedStatement::new(TOMBSTONES, statement);
    for key in &keys {
        signed.sign(key);
    }
    let written = target.write_all(signed.to_text().as_bytes());
    written.and_then(|()| target.finish()).map_err(CliError::local)?;
    notice(format!(
        "{} keys and versions are restricted, disabled or destroyed at index {}",
        forbidden.tombstones.len(),
        forbidden.index
    ));
    if let Some(access) = &list.access {
        notice(format!(
            "the list also has the revocations and restrictions of access up to {}",
            access.at
        ));
    }
    if let Ok(operators) = client.operators().await {
        let signed =
            |key: &&OperatorKey| operators.operators.iter().any(|it| it.0 == key.public().0);
        let signed = keys.iter().filter(signed).count();
        let needed = operators.threshold;
        if signed < needed as usize {
            notice(format!(
                "warning: {signed} of the operators signed, and a restore needs {needed}: repeat --operator-key, or \
                 have the others run `strongroom operator sign FILE --operator-key KEY`"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn recipients_are_validated_locally() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("recipients");
        let key = Identities::generate().recipients()[0].to_string();
        let options = |recipients: &[&str], file: Option<&Path>| CreateOptions {
            recipients: recipients.iter().map(ToString::to_string).collect(),
            recipients_file: file.map(Path::to_path_buf),
            out: STDIO_PATH.into(),
            force: false,
            without_kit: false,
        };
        fs::write(&file, format!("\u{feff}# ours\r\n\r\n {key} # of the safe\r\n")).unwrap();
        assert_eq!(recipients(&options(&[&key], Some(&file))).unwrap(), [key.clone(), key.clone()]);
        fs::write(&file, format!("{key}\nnonsense\n")).unwrap();
        let error = recipients(&options(&[], Some(&file))).unwrap_err();
        assert!(error.to_string().contains("recipients:2: "), "{error}");
        assert!(recipients(&options(&[], None)).is_err());
    }

    #[test]
    fn keygen_writes_an_owner_only_file_and_never_overwrites() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path().join("identity");
        keygen(&out, &Identities::generate()).unwrap();
        assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o600);
        let identities = Identities::parse(&fs::read_to_string(&out).unwrap()).unwrap();
        assert_eq!(identities.recipients().len(), 1);
        assert!(keygen(&out, &identities).is_err(), "an existing key file must not be overwritten");
    }
}
