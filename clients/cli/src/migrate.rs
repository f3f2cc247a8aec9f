//! The `migrate vault` command, which copies transit keys with all their versions.

mod source;

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use client::Client;
use crypto::key::file::{VaultBackup, VaultVersion};
use model_types::limits::MIGRATED_VERSIONS_MAX;
use model_types::{Family, KeyName, migration_info};
use serde::Serialize;
use wire::{Code, Export, MigrateKey, MigratedVersion, Span, Time, Version, Word};

use self::source::{VaultServer, read_backup_file};
use crate::access::pending_request::save_if_pending;
use crate::display::notice::notice;
use crate::display::output::{count, rows};
use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Copy transit keys from Vault or OpenBao, with all their versions
    ///
    /// Reads the source from `VAULT_ADDR`, `VAULT_TOKEN`, `VAULT_CACERT`, `VAULT_NAMESPACE`,
    /// `VAULT_CLIENT_CERT` and `VAULT_CLIENT_KEY`, and changes no key there.
    /// Repeat the command to copy new versions. The keys cannot be rotated
    /// here until you run it with `--finish`. Requires the role `officer`.
    Vault(VaultMigration),
}

#[derive(Args, Debug)]
pub struct VaultMigration {
    /// The path of the transit engine
    #[arg(long, value_name = "PATH", default_value = "transit", value_hint = ValueHint::Other)]
    mount: String,
    /// A key to copy; repeat for several; default: all keys of the mount
    #[arg(long = "key", value_name = "NAME", value_hint = ValueHint::Other)]
    keys: Vec<String>,
    /// Read the output of `vault read transit/backup/NAME`, for one or more keys, from this file instead; `-` for stdin
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with_all = ["keys", "mount"])]
    backup: Option<PathBuf>,
    /// Give a key another name here; repeat for several
    #[arg(long, value_name = "OLD=NEW", value_parser = old_and_new_name, value_hint = ValueHint::Other)]
    rename: Vec<(String, String)>,
    /// Whether the material may leave this cluster: none, sealed or plaintext; default for new keys: none
    #[arg(long, value_name = "KIND", value_hint = ValueHint::Other)]
    export: Option<Export>,
    /// Show what would be copied, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Copy once more, and then let this cluster rotate the keys. Stop rotating them in Vault first
    #[arg(long)]
    finish: bool,
}

/// What happened to one key.
#[derive(Serialize)]
struct KeyOutcome {
    name: String,
    #[serde(flatten)]
    copied: Option<CopiedKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize)]
struct CopiedKey {
    algorithm: String,
    latest_version: u32,
    /// The versions that this run added, or would add.
    added_versions: u32,
    finished: bool,
}

/// The cluster that receives the keys.
struct Target<'a> {
    client: Client,
    namespace: &'a str,
    recipient: Vec<u8>,
}

impl Command {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let Self::Vault(migration) = self;
        migration.run(global).await
    }
}

impl VaultMigration {
    async fn run(&self, global: &GlobalOptions) -> Result<(), CliError> {
        let client = global.client()?;
        let recipient = client.backup_recipient().await?.recipient.0;
        let target = Target { client, namespace: global.namespace_name(), recipient };
        let mut outcomes = Vec::new();
        if let Some(file) = &self.backup {
            for backup in read_backup_file(file)? {
                outcomes
                    .push(outcome(&backup.name, self.copy(&target, &backup.name, &backup).await)?);
            }
        } else {
            let vault = VaultServer::from_environment(&self.mount)?;
            let names =
                if self.keys.is_empty() { vault.key_names().await? } else { self.keys.clone() };
            for (position, name) in names.iter().enumerate() {
                notice(format!("[{}/{}] {name}", position + 1, names.len()));
                let copy = async { self.copy(&target, name, &vault.backup(name).await?).await };
                outcomes.push(outcome(name, copy.await)?);
            }
        }
        self.report(&outcomes, global)
    }

    async fn copy(
        &self,
        target: &Target<'_>,
        name: &str,
        backup: &VaultBackup,
    ) -> Result<CopiedKey, CliError> {
        let name = self.rename.iter().find(|(old, _)| old == name).map_or(name, |(_, new)| new);
        KeyName::check(name).map_err(|error| {
            CliError::Rejected(format!("{error}; choose another name with --rename OLD=NEW"))
        })?;
        if backup.algorithm.family() == Family::Rsa {
            notice(format!(
                "{name}: Strongroom decrypts only with OAEP; rewrap any `pkcs1v15` ciphertexts in Vault first"
            ));
        }
        let existing = match target.client.key(name).await {
            Err(error) if error.code() == Some(Code::NotFound) => None,
            key => Some(key?).filter(|key| !key.name_released),
        };
        let export = match (self.export, existing.as_ref().and_then(|key| key.export.as_ref())) {
            (Some(export), _) | (None, Some(&Word::Known(export))) => export,
            (None, _) => Export::default(),
        };
        let migration = existing.and_then(|key| key.migration);
        let present = migration.map_or(0, |it| it.last_version);
        let stored = if present > 0 && backup.versions.len() > MIGRATED_VERSIONS_MAX {
            target.client.versions(name).await?
        } else {
            Vec::new()
        };
        let oldest_kept = stored.iter().filter(|it| is_kept(it)).map(|it| it.version).min();
        let mut versions = (1..).zip(&backup.versions).peekable();
        while let Some(&(first_version, _)) = versions.peek() {
            let batch = versions.by_ref().take(MIGRATED_VERSIONS_MAX);
            let sealed = batch
                .map(|(number, it)| seal(target, (name, number, export), it.as_ref()))
                .collect::<Result<_, _>>()?;
            let is_last = versions.peek().is_none();
            let finish = self.finish && is_last;
            let body =
                MigrateKey { export, first_version, versions: sealed, finish, ..settings(backup) };
            // A batch that changes no version is sent as a dry run, which still compares its key
            // material. A real request could need approval again on every run, and the later
            // batches would never be sent.
            if !self.dry_run && (is_last || changes_versions(&body, present, oldest_kept)) {
                let migrated = target.client.migrate_key(name, &body).await;
                let next_step = (!is_last).then_some("repeat this command for the later versions");
                let key = migrated.map_err(|error| save_if_pending(error, &body, next_step))?;
                crate::key::show::explain_late_backup(key.backed_up);
            } else if first_version <= present + 1 {
                // Later batches would depend on this one, so the cluster cannot check them.
                target.client.try_migrate_key(name, &body).await?;
            }
        }
        let latest_version = u32::try_from(backup.versions.len()).map_err(CliError::local)?;
        Ok(CopiedKey {
            algorithm: backup.algorithm.to_string(),
            latest_version,
            added_versions: latest_version.saturating_sub(present),
            finished: self.finish || migration.is_some_and(|it| it.finished),
        })
    }

    fn report(&self, outcomes: &[KeyOutcome], global: &GlobalOptions) -> Result<(), CliError> {
        let row = |it: &KeyOutcome| match &it.copied {
            Some(key) => {
                let state = if key.finished { "finished" } else { "follows Vault" };
                [
                    it.name.clone(),
                    key.algorithm.clone(),
                    key.latest_version.to_string(),
                    key.added_versions.to_string(),
                    state.into(),
                ]
            }
            None => [it.name.clone(), "-".into(), "-".into(), "-".into(), "failed".into()],
        };
        global.show(&outcomes, |all| {
            rows(["NAME", "ALGORITHM", "VERSIONS", "ADDED", "STATE"], all.iter().map(row))
        })?;
        let failed: Vec<_> =
            outcomes.iter().filter_map(|it| Some((&it.name, it.error.as_ref()?))).collect();
        for (name, error) in &failed {
            notice(format!("{name}: {error}"));
        }
        if self.dry_run {
            notice("This was a dry run: nothing was copied.");
        } else if outcomes.iter().filter_map(|it| it.copied.as_ref()).any(|it| !it.finished) {
            notice(
                "When no client uses Vault any more, repeat this command with --finish. Until then, nothing rotates these keys here.",
            );
        }
        if failed.is_empty() {
            return Ok(());
        }
        Err(CliError::Rejected(format!(
            "{} of {} failed",
            failed.len(),
            count(outcomes.len() as u64, "key")
        )))
    }
}

fn old_and_new_name(text: &str) -> Result<(String, String), String> {
    let (old, new) = text.split_once('=').ok_or("must have the form OLD=NEW")?;
    KeyName::check(new).map_err(|error| error.to_string())?;
    Ok((old.to_owned(), new.to_owned()))
}

/// Keeps a rejection of one key as its outcome, and passes on any error that would affect all keys.
fn outcome(name: &str, result: Result<CopiedKey, CliError>) -> Result<KeyOutcome, CliError> {
    let (copied, error) = match result {
        Ok(copied) => (Some(copied), None),
        Err(error @ (CliError::Rejected(_) | CliError::Client(client::Error::Problem(_)))) => {
            (None, Some(error.to_string()))
        }
        Err(error) => return Err(error),
    };
    Ok(KeyOutcome { name: name.to_owned(), copied, error })
}

fn is_kept(version: &Version) -> bool {
    version.destroy_at.is_none() && version.destroyed_at.is_none()
}

/// Whether a batch adds a key version, or destroys one that has been deleted in Vault. `present` is
/// the cluster's newest version, and `oldest_kept` its oldest that is not destroyed or scheduled to be.
fn changes_versions(batch: &MigrateKey, present: u32, oldest_kept: Option<u32>) -> bool {
    (batch.first_version..).zip(&batch.versions).any(|(number, version)| {
        number > present
            || version.sealed.is_none() && oldest_kept.is_some_and(|oldest| oldest <= number)
    })
}

/// A request with the key's settings, and no versions yet.
fn settings(backup: &VaultBackup) -> MigrateKey {
    MigrateKey {
        algorithm: backup.algorithm,
        xchacha: backup.uses_xchacha,
        derivation: backup.derivation,
        export: Export::None,
        deletion_protection: !backup.deletion_allowed,
        allow_rotation: backup.allows_rotation,
        rotation_period: backup.rotation_period.map(|it| Span(it.0)),
        decrypt_from: Some(backup.min_decryption_version).filter(|it| *it > 1),
        protect_from: Some(backup.min_encryption_version).filter(|it| *it > 0),
        first_version: 1,
        versions: Vec::new(),
        finish: false,
    }
}

/// Encrypts a version to the cluster, so that no proxy and no follower can read it.
fn seal(
    target: &Target<'_>,
    (name, number, export): (&str, u32, Export),
    version: Option<&VaultVersion>,
) -> Result<MigratedVersion, CliError> {
    let Some(version) = version else { return Ok(MigratedVersion::default()) };
    let info = migration_info(target.namespace, name, number, export);
    let sealed = version
        .packed
        .expose(|packed| crypto::seal::seal(&target.recipient, &info, packed))
        .map_err(CliError::local)?;
    Ok(MigratedVersion {
        created_at: Some(Time(version.created_at.0).min(Time::MAX)),
        sealed: Some(sealed.into()),
    })
}
