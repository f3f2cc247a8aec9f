//! The `key export`, `key backup` and `key restore` commands.

use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use client::{Answered, Client};
use crypto::key::PublicKey;
use model_types::limits::KEY_BACKUP_MAX;
use serde::Serialize;
use wire::{
    Algorithm, Bytes64, ExportRequest, KeyBackupRequest, KeyFormat, KeyMaterial, RestoreKey,
};

use super::show;
use crate::choice::one_of;
use crate::display::binary::{OutputOptions, with_key_version};
use crate::display::output::{facts, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::{CliError, GlobalOptions, input::source, input::user_file};

#[derive(Args, Debug)]
pub struct Export {
    /// The name of the key
    name: String,
    /// The key version; default: the primary version
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// The form of the material; default: pkcs8 (DER) for a private key, else raw
    #[arg(long, value_parser = one_of!(KeyFormat))]
    form: Option<KeyFormat>,
    /// Seal the material with HPKE to the X25519, ML-KEM or X-Wing public key in this file.
    /// Required unless the key was created with `--export plaintext`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "out")]
    recipient: Option<PathBuf>,
    /// Export even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Backup {
    /// The name of the key
    name: String,
    /// Encrypt the backup for another cluster, using a file with that cluster's `key
    /// backup-recipient` output. This counts as exporting the key
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    recipient: Option<PathBuf>,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Restore {
    /// The file with the backup: its bytes, or base64; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// The name of the key; default: the one in the backup
    #[arg(long)]
    name: Option<String>,
}

/// The export response plus the HPKE `info` value, which the recipient needs for decryption.
#[derive(Serialize)]
struct SealedExport<'a> {
    #[serde(flatten)]
    answer: &'a KeyMaterial,
    info: Bytes64,
}

impl Export {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { name, version, form, recipient: file, accept_compromised, out } = self;
        let recipient = file.as_deref().map(recipient).transpose()?;
        let output = out.open_private()?;
        let body = ExportRequest { recipient, version, format: form, accept_compromised };
        let Answered { value: response, head } = client.export_key(&name, &body).await?;
        let KeyMaterial { key_material, sealed, key, version, compromised } = &response;
        warn_if_compromised(*compromised, key);
        let Some(sealed) = sealed else {
            let rest = with_key_version([], key, *version);
            return output.deliver_secret(
                global,
                ("key material", key_material.as_ref()),
                &response,
                rest,
            );
        };
        let request_id =
            head.request_id.ok_or_else(|| CliError::local("the response has no request id"))?;
        let info =
            model_types::sealing_info(&request_id, key, *version, &crypto::sha256(b"")).into();
        global.show(&SealedExport { answer: &response, info }, |it| {
            facts(with_key_version(
                [("sealed", sealed.to_string()), ("info", it.info.to_string())],
                key,
                *version,
            ))
        })
    }
}

impl Backup {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let recipient = self.recipient.as_deref().map(recipient).transpose()?;
        let output = self.out.open_private()?;
        let created = client.backup_key(&self.name, &KeyBackupRequest { recipient }).await?;
        // Print only the base64, so that `key restore` can read the output.
        output.deliver(global, &created.backup.0, &created, created.backup.to_string())
    }
}

impl Restore {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let backup = user_file::bytes(&self.file, "backup")?;
        if backup.0.len() > KEY_BACKUP_MAX {
            let got = backup.0.len();
            let reason = format_args!(
                "it has {got} bytes, and the backup of a key has at most {KEY_BACKUP_MAX}"
            );
            return Err(source::read_error(&self.file, reason));
        }
        show::key(global, &client.restore_key(&RestoreKey { backup, name: self.name }).await?)
    }
}

/// Reads a recipient's public key in the raw form that the API expects, unpacking a
/// `SubjectPublicKeyInfo` if needed.
fn recipient(file: &Path) -> Result<Bytes64, CliError> {
    let given = user_file::public_key(file)?;
    let unpacked =
        Algorithm::ALL.iter().find_map(|it| Some((*it, PublicKey::from_spki(*it, &given.0)?)));
    let raw = unpacked.as_ref().map_or(&given.0[..], |(_, key)| key.raw());
    match crypto::seal::recipient_algorithm(raw.len()) {
        // Check the algorithm too: an Ed25519 key has the same length as an X25519 key, but could
        // not decrypt the result.
        Some(fitting) if unpacked.as_ref().is_none_or(|(named, _)| *named == fitting) => {
            Ok(raw.to_vec().into())
        }
        Some(_) | None => {
            Err(source::read_error(file, "it must contain an X25519, ML-KEM or X-Wing public key"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipient_must_be_an_encryption_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: String| {
            std::fs::write(&file, text).unwrap();
            recipient(file.path()).ok()
        };
        let raw = Bytes64(vec![9; 32]);
        let pem = |algorithm| PublicKey::new(algorithm, raw.0.clone()).pem();
        assert_eq!(read(pem(Algorithm::X25519)).as_ref(), Some(&raw));
        assert_eq!(read(format!("{raw}\n")).as_ref(), Some(&raw));
        assert_eq!(read(pem(Algorithm::Ed25519)), None);
        assert_eq!(read("AQL/".to_owned()), None);
    }
}
