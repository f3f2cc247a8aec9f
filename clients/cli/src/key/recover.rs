//! The arguments of `key recover`, and the signing and sending of its request. Reading the backup needs
//! the storage layer, so the `node` crate does that.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use crypto::sign::OperatorKey;
use crypto::signed::SignedStatement;
use model_types::{ClusterId, Lineage, Time, Version};
use trust::signature::SETTINGS;
use trust::{KeyRecoveryRequest, SafeguardOverride, SettingsStatement};
use wire::{Bytes64, Code, Key, KeyRecovery, RecoverKey};

use crate::consent::{ReasonOption, SIGNATURE_VALIDITY};
use crate::display::output::notice;
use crate::{CliError, GlobalOptions, kit, signed_file};

/// The arguments of `key recover`.
#[derive(Args, Debug)]
pub struct Recover {
    /// The name of the key
    name: String,
    /// Recover only this version
    #[arg(long, value_name = "NUMBER")]
    pub version: Option<u32>,
    /// A folder or `s3://BUCKET/PREFIX` with backups, or one backup file
    #[arg(long, value_name = "BACKUP", value_hint = ValueHint::AnyPath)]
    pub from: PathBuf,
    /// A file with the private key that opens the backup; repeatable
    #[arg(long, short, value_name = "FILE", required = true, value_hint = ValueHint::FilePath)]
    pub identity: Vec<PathBuf>,
    /// The files with the secret shares of a recovery kit, as many as the kit requires; repeatable
    #[arg(long = "kit-share", value_name = "FILE", num_args = 1.., required = true,
        value_hint = ValueHint::FilePath)]
    pub kit_shares: Vec<PathBuf>,
    /// Take the key from the state at this time, such as `2030-01-31T12:00:00Z` or `2h` (ago); default:
    /// the newest state that has it intact
    #[arg(long, value_name = "TIME", value_parser = crate::input::values::period_start)]
    pub until: Option<wire::Time>,
    /// The cluster whose backups to use; default: the running one, and then its predecessors
    #[arg(long, value_name = "ID", value_parser = crate::backup::cluster_id)]
    pub cluster: Option<ClusterId>,
    /// Recover a CA although missing or damaged files may hold some of its revocations
    #[arg(long)]
    pub accept_incomplete: bool,
    /// An existing directory for temporary files of the size of the backup
    #[arg(long, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    pub scratch: Option<PathBuf>,
    /// An operator's private key (PKCS#8 PEM, Ed25519); repeat for each signer on this machine
    #[arg(long = "operator-key", env = "STRONGROOM_OPERATOR_KEY", hide_env_values = true,
        value_name = "FILE", value_hint = ValueHint::FilePath, required_unless_present = "change")]
    operator_keys: Vec<PathBuf>,
    /// Collect signatures in this file, which operators on other machines sign with `operator sign`;
    /// valid for 23 hours
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    change: Option<PathBuf>,
    #[command(flatten)]
    reason: ReasonOption,
}

/// A recovery whose arguments are checked, and whose lost versions are known.
#[derive(Debug)]
pub struct Recovery {
    client: Client,
    keys: Vec<OperatorKey>,
    change: Option<PathBuf>,
    /// Has only the versions to look for.
    pub lost: KeyRecovery,
    /// The request from an earlier run with the same `--change` file.
    earlier: Option<SignedStatement>,
}

impl Recover {
    /// Asks the cluster what is lost.
    pub async fn begin(&self, global: &GlobalOptions) -> Result<Recovery, CliError> {
        let keys = kit::operator_keys(&self.operator_keys)?;
        let client = self.reason.add_to(&global.client()?);
        let mut lost = client.key_recovery(&self.name, self.version).await?;
        if lost.versions.is_empty() {
            let what = self.version.map_or("no version".into(), |one| format!("no version {one}"));
            return Err(CliError::Rejected(format!(
                "{} has {what} that is destroyed or damaged. If its destruction is only scheduled, run \
                 `key cancel-destruction`. If it took the name of a destroyed key, `key list --state \
                 destroyed` shows that key as `deleted-ID`",
                lost.name
            )));
        }
        // Versions of a live key were destroyed on purpose, so a repair must not bring them along.
        if lost.versions.iter().any(|version| version.damaged) {
            lost.versions.retain(|version| version.damaged);
        }
        let file = self.change.as_deref().filter(|file| file.exists());
        let earlier = file.map(signed_file::read).transpose()?;
        if let Some((file, signed)) = file.zip(earlier.as_ref())
            && !is_current(signed, &lost, self.version)
        {
            let reason = "it is for another key, version or cluster, was used already or has expired: \
                          start with a new file";
            return Err(CliError::in_file(file, reason));
        }
        Ok(Recovery { client, keys, change: self.change.clone(), lost, earlier })
    }
}

/// Returns the statement in a file, if it is about the recovery of a key.
pub(crate) fn decode(signed: &SignedStatement) -> Option<(SettingsStatement, KeyRecoveryRequest)> {
    let (SETTINGS, bytes) = signed.unverified() else { return None };
    let mut statement: SettingsStatement = trust::decode(bytes).ok()?;
    match statement.allows.pop() {
        Some(SafeguardOverride::RecoverKey(request)) if statement.allows.is_empty() => {
            Some((statement, request))
        }
        _ => None,
    }
}

/// What the signers compare, so that they sign the same request.
pub(crate) fn fingerprint(statement: &[u8]) -> String {
    hex::encode(&crypto::sha256(statement)[..16])
}

fn is_current(signed: &SignedStatement, lost: &KeyRecovery, only: Option<u32>) -> bool {
    decode(signed).is_some_and(|(statement, request)| {
        lost.cluster_ids.first() == Some(&statement.cluster.to_string())
            && (request.key.to_string(), request.number) == (lost.key_id.clone(), lost.number)
            && only.is_none_or(|only| request.versions == [Version(only)])
            && statement.expires_at.0 > wire::Time::now().0
    })
}

/// Lists ascending version numbers, such as `1-3, 7`.
pub(crate) fn list_versions(versions: &[Version]) -> String {
    let range = |run: &[Version]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    let runs = versions.chunk_by(|one, next| one.0.checked_add(1) == Some(next.0));
    runs.map(range).collect::<Vec<_>>().join(", ")
}

impl Recovery {
    /// Whether the `--change` file has the material already.
    pub fn is_prepared(&self) -> bool {
        self.earlier.is_some()
    }

    pub fn prepare(&mut self, request: KeyRecoveryRequest) -> Result<(), CliError> {
        let malformed = || CliError::local("the server's ids are not 32 hexadecimal digits");
        let cluster = self.lost.cluster_ids.first().and_then(|id| ClusterId::parse(id));
        let statement = SettingsStatement {
            lineage: Lineage::parse(&self.lost.lineage_id).ok_or_else(malformed)?,
            cluster: cluster.ok_or_else(malformed)?,
            allows: vec![SafeguardOverride::RecoverKey(request)],
            expires_at: Time(wire::Time::now().0).plus(SIGNATURE_VALIDITY),
        };
        self.earlier = Some(SignedStatement::new(SETTINGS, trust::encode(&statement)));
        Ok(())
    }

    /// Signs and sends the prepared request.
    pub async fn finish(mut self, global: &GlobalOptions) -> Result<(), CliError> {
        let mut signed = self.earlier.take().expect("the request is prepared first");
        let (_, request) = decode(&signed).expect("the request was checked or built here");
        signed_file::sign(&mut signed, &self.keys, self.change.as_deref())?;
        let statement = signed.unverified().1.to_vec();
        let fingerprint = fingerprint(&statement);
        let signatures = signed.signatures().values().flatten().copied().collect();
        let body = RecoverKey { statement: Bytes64(statement), signatures: Bytes64(signatures) };
        let name = format!("id:{}", self.lost.key_id);
        let key = self.client.recover_key(&name, &body).await.inspect_err(|error| {
            if error.code() == Some(Code::Forbidden) {
                notice(self.change.as_ref().map_or_else(
                    || "operators on other machines can add their signatures: see `--change`".into(),
                    |file| format!(
                        "the other operators must run `strongroom operator sign {} --operator-key FILE` on \
                         any machine, and compare the fingerprint {fingerprint}. Then run this command again",
                        file.display()
                    ),
                ));
            }
        })?;
        super::show::key(global, &key)?;
        notice(format!("recovered versions: {}", list_versions(&request.versions)));
        if let Some(file) = &self.change {
            notice(format!(
                "delete {}: it holds the key, encrypted to the cluster",
                file.display()
            ));
        }
        self.advise(&key, &request.versions).await;
        Ok(())
    }

    /// Names the steps that remain.
    async fn advise(&self, key: &Key, recovered: &[Version]) {
        let namespace = self.client.namespace_name().map(|name| format!(" --namespace {name}"));
        let target = format!("{}{}", key.name, namespace.unwrap_or_default());
        let lost = self.lost.versions.iter().map(|lost| Version(lost.version));
        let missing: Vec<_> = lost.filter(|version| !recovered.contains(version)).collect();
        if !missing.is_empty() {
            let missing = list_versions(&missing);
            notice(format!(
                "still lost: versions {missing}. If you need them, run this command again"
            ));
        }
        if key.state == wire::KeyState::Disabled {
            notice(format!("the key is disabled until you run `strongroom key enable {target}`"));
        }
        if let Some(former) = &key.former_name {
            notice(format!(
                "warning: the name {former} is taken, so calls that use it do not reach this key. See \
                 \"If the name is taken\" in the manual"
            ));
        }
        if let Some(oldest) = recovered.first().filter(|oldest| oldest.0 < key.decrypt_from) {
            notice(format!(
                "version {oldest} stays unusable until you run `strongroom key update {target} \
                 --decrypt-from {oldest}`"
            ));
        }
        if key.purpose == wire::Purpose::CertificateAuthority
            && key.state == wire::KeyState::Disabled
        {
            notice(
                "a destroyed CA returns without requesters: name them again with `ca profile put`",
            );
        }
        let versions = self.client.versions(&key.name).await.unwrap_or_default().into_iter();
        let disabled = versions.filter(|version| version.state == wire::VersionState::Disabled);
        let disabled = disabled.map(|version| Version(version.version));
        let disabled: Vec<_> = disabled.filter(|version| recovered.contains(version)).collect();
        if let Some(first) = disabled.first() {
            notice(format!(
                "disabled versions: {}. Enable each that you need, as in `strongroom key enable {target} \
                 --version {first}`",
                list_versions(&disabled)
            ));
        }
    }
}

#[test]
fn consecutive_versions_are_listed_as_ranges() {
    assert_eq!(list_versions(&[1, 2, 3, 7, 9, 10].map(Version)), "1-3, 7, 9-10");
}
