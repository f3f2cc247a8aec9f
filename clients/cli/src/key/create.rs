//! The `key create` command.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use wire::{
    Algorithm, Code, CreateKey, Export, Key, KeyDerivation, KeyState, Limits, Origin, Protection,
    Purpose, RotationRequest, Span, Time,
};

use crate::CliError;
use crate::choice::one_of;
use crate::display::tip;
use crate::input::values;

#[derive(Args, Debug)]
pub struct Create {
    /// The name of the key
    name: String,
    /// The algorithm; default: aes-256-gcm
    #[arg(long, value_parser = one_of!(Algorithm))]
    algorithm: Option<Algorithm>,
    /// The purpose of the key; the default depends on the algorithm
    #[arg(long, value_parser = one_of!(Purpose))]
    purpose: Option<Purpose>,
    /// A free-text description of the key
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A label; repeat it for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// Rotate the key automatically, at this interval
    #[arg(long, value_name = "DURATION")]
    rotation_period: Option<Span>,
    /// Run each automatic rotation early by a random amount, up to this duration
    #[arg(long, value_name = "DURATION", requires = "rotation_period")]
    rotation_jitter: Option<Span>,
    /// Disable a key version this long after a rotation replaced it
    #[arg(long, value_name = "DURATION", requires = "rotation_period")]
    retire_after: Option<Span>,
    /// How the key material may be exported; default: none. This cannot be changed later
    #[arg(long, value_parser = one_of!(Export))]
    export: Option<Export>,
    /// The same as `--export sealed`
    #[arg(long, conflicts_with = "export")]
    exportable: bool,
    /// With `external`, the key has no material until you run `key import`
    #[arg(long, value_parser = one_of!(Origin, |origin| origin != Origin::Linked))]
    origin: Option<Origin>,
    /// With `hsm`, the HSM unwraps the key for every operation, and no node caches it in memory
    #[arg(long, value_parser = one_of!(Protection))]
    protection: Option<Protection>,
    /// With `context`, each `--context` of an operation selects a separate key. With `convergent`,
    /// equal input also gives an equal ciphertext
    #[arg(long, value_parser = one_of!(KeyDerivation))]
    derivation: Option<KeyDerivation>,
    /// Create the key from this public key in PEM; it can only verify and encrypt
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with_all = ["derivation", "purpose", "origin", "export", "exportable", "rotation_period"])]
    public_key: Option<PathBuf>,
    /// Reject all operations before this time: RFC 3339, or a duration from now
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    activate_at: Option<Time>,
    /// Allow only decrypting and verifying after this time: RFC 3339, or a duration from now
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    deactivate_at: Option<Time>,
    /// Stop all use at this time, and destroy the key after the waiting period: RFC 3339, or a
    /// duration from now
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    expires_at: Option<Time>,
    /// The maximum number of encrypt or sign operations, across all versions
    #[arg(long, value_name = "NUMBER")]
    max_uses: Option<u64>,
    /// The maximum number of bytes to encrypt or sign, across all versions; for a file, only its
    /// data key or digest counts
    #[arg(long, value_name = "NUMBER")]
    max_bytes: Option<u64>,
    /// Refuse to destroy the key until `key update` turns this off
    #[arg(long)]
    deletion_protection: bool,
    /// Require `--force` to destroy the key or a version if it was used within this period
    #[arg(long, value_name = "DURATION")]
    destruction_unused_for: Option<Span>,
}

/// Suggests releasing `name` if a request failed because a deleted key still has that name.
pub(super) async fn with_release_tip(
    client: &Client,
    name: &str,
    error: client::Error,
) -> CliError {
    let is_deleted = error.code() == Some(Code::AlreadyExists)
        && client.key(name).await.is_ok_and(|key| {
            matches!(key.state, KeyState::DestructionScheduled | KeyState::Destroyed)
        });
    let tip =
        format!("that key is deleted: free its name with `strongroom key release-name {name}`");
    CliError::from(error).with_tip(|_| is_deleted.then_some(tip))
}

/// Creates a key, and adds a tip to the errors that have a usual cause.
pub(super) async fn send(client: &Client, body: &CreateKey) -> Result<Key, CliError> {
    let error = match client.create_key(body).await {
        Ok(key) => return Ok(key),
        Err(error) => with_release_tip(client, &body.name, error).await,
    };
    let namespace = client.namespace_name().unwrap_or("default");
    Err(error.with_tip(|error| tip::forbidden_new_key(error, body, namespace)))
}

impl Create {
    pub(super) async fn run(self, client: &Client) -> Result<Key, CliError> {
        let Some(file) = &self.public_key else {
            return send(client, &self.body()).await;
        };
        // Checked here too, so that a private key is never sent by mistake.
        let text = files::decode_text(&files::read(file).map_err(CliError::unreadable)?).ok();
        let pem = text.filter(|it| crypto::key::spki_from_pem(it).is_some()).ok_or_else(|| {
            CliError::in_file(
                file,
                "it must contain one PEM block `PUBLIC KEY`\ntip: convert it with `openssl pkey -pubout -in FILE` \
                 for a private key, or else with `openssl pkey -pubin -in FILE`, \
                 `openssl x509 -pubkey -noout -in FILE` or `ssh-keygen -e -m pkcs8 -f FILE`",
            )
        })?;
        send(client, &CreateKey { public_key: Some(pem.to_string()), ..self.body() }).await
    }

    fn body(self) -> CreateKey {
        let limits = Limits { uses: self.max_uses, bytes: self.max_bytes };
        CreateKey {
            name: self.name,
            algorithm: self.algorithm,
            purpose: self.purpose,
            description: self.description,
            labels: (!self.labels.is_empty()).then(|| self.labels.into_iter().collect()),
            rotation: self.rotation_period.map(|period| RotationRequest {
                period,
                jitter: self.rotation_jitter,
                retire_after: self.retire_after,
                next_at: None,
            }),
            exportable: self.exportable.then_some(true),
            protection: self.protection,
            deletion_protection: self.deletion_protection.then_some(true),
            export: self.export,
            origin: self.origin,
            activate_at: self.activate_at,
            deactivate_at: self.deactivate_at,
            expires_at: self.expires_at,
            limits: (limits != Limits::default()).then_some(limits),
            destruction_unused_for: self.destruction_unused_for,
            derivation: self.derivation.unwrap_or_default(),
            public_key: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::parse_args;

    #[test]
    fn request_omits_unset_options() {
        let body = |args| json!(parse_args::<Create>(args).body());
        assert_eq!(body("a"), json!({"name": "a"}));
        assert_eq!(
            body(
                "a --rotation-period 90d --retire-after 7d --max-uses 5 --expires-at 2030-01-31T12:00:00Z"
            ),
            json!({
                "name": "a", "rotation": {"period": "90d", "retire_after": "7d"}, "limits": {"uses": 5},
                "expires_at": "2030-01-31T12:00:00.000Z",
            })
        );
    }
}
