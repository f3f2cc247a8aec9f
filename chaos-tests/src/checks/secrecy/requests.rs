//! The API requests that import and use canary keys, and that fetch a backup to search.

use std::io::{Cursor, Read};

use client::{Client, Request};
use crypto::backup::{DecryptingReader, Identities, OpenError};
use http::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use wire::{Bytes64, DataKeyRequest, Decrypt, Encrypt, ImportParameters, MakeBackup};

/// Why a canary key could not be imported or a backup could not be read.
#[derive(Debug, thiserror::Error)]
pub enum CanaryError {
    #[error(transparent)]
    Request(#[from] client::Error),
    #[error("the key material could not be encrypted for import: {0}")]
    Seal(#[from] crypto::CryptoError),
    #[error("the backup could not be decrypted: {0}")]
    Backup(#[from] OpenError),
}

pub(super) async fn import_key(
    client: &Client,
    name: &str,
    description: &str,
    material: &[u8],
) -> Result<(), CanaryError> {
    let key = json!({
        "name": name, "description": description, "algorithm": "aes-256-gcm", "origin": "external",
    });
    let IgnoredAny = post(client, "/v1/keys", key).await?;
    let ImportParameters { import_id, public_key, info, .. } =
        post(client, &format!("/v1/keys/{name}/import-parameters"), json!({})).await?;
    let sealed = Bytes64(crypto::seal::seal(&public_key.0, &info.0, material)?);
    let import = json!({"import_id": import_id, "sealed": sealed});
    let IgnoredAny = post(client, &format!("/v1/keys/{name}/import"), import).await?;
    Ok(())
}

/// Encrypts and decrypts `plaintext`, and returns a new data key if every request succeeds.
pub(super) async fn use_key(client: &Client, name: &str, plaintext: &[u8]) -> Option<Vec<u8>> {
    let request = Encrypt { plaintext: plaintext.to_vec().into(), ..Encrypt::default() };
    let ciphertext = client.encrypt(name, &request).await.ok()?.ciphertext;
    client.decrypt(name, &Decrypt { ciphertext, ..Decrypt::default() }).await.ok()?;
    let request = DataKeyRequest { bits: 256, ..DataKeyRequest::default() };
    let data_key = client.data_key(name, &request).await.ok()?.plaintext?;
    Some(data_key.expose(<[u8]>::to_vec)).filter(|key| key.len() == 32)
}

/// Takes a backup and returns its decrypted content, in which keys must still be wrapped.
pub(super) async fn decrypted_backup(client: &Client) -> Result<impl Read + use<>, CanaryError> {
    let identities = Identities::generate();
    let recipients = identities.recipients().iter().map(ToString::to_string).collect();
    let mut download = client.backup(&MakeBackup { recipients }, None).await?;
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(DecryptingReader::start(&identities, Cursor::new(bytes))?)
}

async fn post<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    body: Value,
) -> Result<T, client::Error> {
    Ok(client.call(Request::change(Method::POST, path)?.json(&body)?).await?.value)
}
