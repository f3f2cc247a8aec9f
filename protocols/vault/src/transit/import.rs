//! Imports wrapped key material and public keys, and restores backups.

use gateway::WrappedImport;
use gateway::requests::{CreateTransitKey, ImportTransitVersion, RestoreKey, ShowWrappingKey};
use model_types::{Export, HashFunction, KeyName, Origin, Purpose};
use pipeline::Error;
use serde_json::json;

use super::key_type::read_new_key;
use crate::call::{Call, HandlerResult};
use crate::error::{KeyOperation, VaultError};
use crate::fields::Fields;
use crate::reply::Reply;

/// The size of the RSA block at the start of a wrapped key.
const RSA_BLOCK_BYTES: usize = 512;

pub(crate) async fn wrapping_key(call: &Call<'_>) -> HandlerResult {
    Ok(Reply::data(json!({ "public_key": call.dispatch(&ShowWrappingKey {}).await? })))
}

pub(crate) async fn import(call: &Call<'_>) -> HandlerResult {
    let fields = &call.fields;
    if fields.has("convergent_encryption") {
        return Err(VaultError::invalid(
            "import cannot be used on keys with convergent encryption enabled",
        ));
    }
    let mut new = read_new_key(call.key_name()?, fields)?;
    new.key.traits.origin = Origin::External;
    let pem = fields.text("public_key")?;
    let allows_rotation = fields.flag("allow_rotation")?;
    if new.key.rotation_period.is_some() && !allows_rotation {
        return Err(VaultError::invalid(
            "allow_rotation must be set to true if auto-rotation is enabled",
        ));
    }
    if pem.is_empty() || !fields.text("ciphertext")?.is_empty() {
        (new.import, new.transit.allows_rotation) = (Some(wrapped(fields)?), allows_rotation);
    } else if allows_rotation {
        return Err(VaultError::invalid("`allow_rotation` is not supported for a public key"));
    } else {
        let spki = crypto::key::spki_from_pem(&pem);
        new.key.public_key =
            spki.ok_or_else(|| VaultError::invalid("error parsing public key: not in PEM format"))?;
        (new.key.purpose, new.key.traits.export) = (Purpose::PublicOnly, Export::None);
    }
    match call.dispatch(&CreateTransitKey { new }).await {
        Err(error) if matches!(error.service(), Some(Error::AlreadyExists(_))) => {
            Err(VaultError::rejected(
                "the import path cannot be used with an existing key; use import-version to rotate an existing imported key",
            ))
        }
        result => result.map(|_| Reply::empty()),
    }
}

pub(crate) async fn import_version(call: &Call<'_>) -> HandlerResult {
    call.fields.reject(&["public_key", "version"])?;
    let import = wrapped(&call.fields)?;
    let named = call.named_key().await?;
    let imported = call.dispatch(&ImportTransitVersion { name: named.name.clone(), import }).await;
    imported
        .map(|_| Reply::empty())
        .map_err(|error| named.context(KeyOperation::ImportVersion).explain(error))
}

fn wrapped(fields: &Fields<'_>) -> Result<WrappedImport, VaultError> {
    let name = fields.text("hash_function")?;
    let hash = match &*name.to_ascii_uppercase() {
        "SHA1" => HashFunction::Sha1,
        "SHA224" => HashFunction::Sha224,
        "SHA256" | "" => HashFunction::Sha256,
        "SHA384" => HashFunction::Sha384,
        "SHA512" => HashFunction::Sha512,
        _ => return Err(VaultError::invalid(format!("unknown hash function: {name}"))),
    };
    let ciphertext = fields.bytes("ciphertext")?;
    match ciphertext.len() {
        0 => Err(VaultError::invalid(
            "one of the following fields, ciphertext xor public_key, has to be set",
        )),
        1..=RSA_BLOCK_BYTES => Err(VaultError::invalid("provided ciphertext is too short")),
        _ => Ok(WrappedImport { ciphertext, hash }),
    }
}

pub(crate) async fn restore(call: &Call<'_>) -> HandlerResult {
    let backup = call.fields.bytes("backup")?;
    if backup.is_empty() {
        return Err(VaultError::invalid("'backup' must be supplied"));
    }
    if backup.starts_with(b"{") {
        return Err(VaultError::invalid(
            "this is a backup from Vault: use `strongroom migrate vault --backup FILE`",
        ));
    }
    let in_body = call.fields.text("name")?;
    let name = call
        .parameter(0)
        .or(Some(&*in_body).filter(|name| !name.is_empty()))
        .map(KeyName::new)
        .transpose();
    let name = name.map_err(|error| VaultError::invalid(error.to_string()))?;
    let request = RestoreKey { backup, name, must_be_new: !call.fields.flag("force")? };
    call.dispatch(&request).await.map(|_| Reply::empty()).map_err(|error| match error.service() {
        Some(Error::AlreadyExists(entity)) => {
            match entity.strip_prefix("the key ").filter(|name| KeyName::check(name).is_ok()) {
                Some(name) => VaultError::rejected(format!("key \"{name}\" already exists")),
                None => error,
            }
        }
        Some(Error::Cryptographic) => {
            VaultError::rejected("the backup is damaged, or is from an unrelated cluster")
        }
        Some(_) | None => error,
    })
}
