//! Creates, reads, changes and deletes keys.

use axum::http::StatusCode;
use crypto::key::PublicKey;
use gateway::requests::{
    ConfigureTransitKey, CreateTransitKey, DeleteTransitKey, ListKeys, RotateKey, ShowTransitKey,
    TrimTransitKey, Verify,
};
use gateway::{
    KeyFilter, SignItem, Signable, TransitConfig, TransitKey, TransitVersion, VerifyItem,
};
use model::{Edit, Key, TransitProperties};
use model_types::limits::{BATCH_MAX, PAGE_SIZE_MAX};
use model_types::{Family, KeyName, SaltLength, Version};
use pipeline::{Error, Page};
use serde_json::json;

use super::key_type::{describe, is_transit_key, read_new_key, rotation_period};
use crate::call::{Call, HandlerResult, Mode};
use crate::error::{KeyContext, KeyOperation, VaultError};
use crate::fields::decode_base64;
use crate::reply::Reply;

pub(crate) async fn list(call: &Call<'_>) -> HandlerResult {
    let mut names = Vec::new();
    let mut after = None;
    loop {
        let page = Page { size: PAGE_SIZE_MAX as usize, after };
        let (keys, next) =
            call.dispatch(&ListKeys { filter: KeyFilter::default(), page }).await?.value;
        names.extend(
            keys.into_iter()
                .map(|listed| listed.key)
                .filter(|key| is_transit_key(key) && !key.is_deleted())
                .map(|key| key.name),
        );
        after = next;
        if after.is_none() {
            break;
        }
    }
    if names.is_empty() {
        return Err(VaultError::Final(StatusCode::NOT_FOUND, String::new()));
    }
    Ok(Reply::data(json!({ "keys": names })))
}

pub(crate) async fn read(call: &Call<'_>) -> HandlerResult {
    let mut shown = show(call, &call.key_name()?).await?;
    let is_derived = shown.key.traits.is_derived() && shown.key.algorithm.has_public_key();
    let Some(context) = call.query("context").filter(|text| is_derived && !text.is_empty()) else {
        return Ok(Reply::data(describe(&shown)));
    };
    let context = decode_base64(&context)
        .ok_or_else(|| VaultError::rejected("failed to base64-decode context"))?;
    add_derived_public_keys(call, &mut shown, &context).await?;
    let reply = Reply::data(describe(&shown));
    Ok(if shown.versions.iter().any(|entry| entry.public_key.is_empty()) {
        reply.with_warning(
            "a context's public key is shown only for versions that you can verify with",
        )
    } else {
        reply
    })
}

/// Fills in the public keys of a context. Deriving one needs the private key, which a read never
/// unwraps, so this verifies a dummy signature with each version.
async fn add_derived_public_keys(
    call: &Call<'_>,
    TransitKey { key, versions }: &mut TransitKey,
    context: &[u8],
) -> Result<(), VaultError> {
    let item = |entry: &TransitVersion| VerifyItem {
        signed: SignItem {
            what: Signable::Message(Vec::new()),
            scheme: None,
            encoding: None,
            context: context.to_vec(),
            salt_length: SaltLength::default(),
            hash: None,
            version: None,
        },
        signature: vec![0; 64],
        version: Some(entry.version),
        accept_compromised: false,
    };
    for batch in versions.chunks_mut(BATCH_MAX) {
        let request = Verify { name: key.name.clone(), items: batch.iter().map(item).collect() };
        let sent = call.dispatch_separately(&call.request.credential, Mode::Execute, &request);
        let results = match Box::pin(sent).await {
            Err(error) if matches!(error.status().as_u16(), 400 | 403) => return Ok(()),
            results => results?,
        };
        for (entry, result) in batch.iter_mut().zip(results) {
            let public =
                result.ok().and_then(|done| PublicKey::from_spki(key.algorithm, &done.public_key));
            entry.public_key = public.map_or_default(|public| public.raw().to_vec());
        }
    }
    Ok(())
}

/// Reads a key that Vault's clients can see.
pub(super) async fn show(call: &Call<'_>, name: &KeyName) -> Result<TransitKey, VaultError> {
    let context = KeyContext { operation: KeyOperation::Read, name, key: None, version: None };
    let shown = call
        .dispatch(&ShowTransitKey { name: name.clone() })
        .await
        .map_err(|error| context.explain(error))?
        .value;
    if shown.key.is_deleted() || !is_transit_key(&shown.key) {
        Err(context.missing_key())
    } else {
        Ok(shown)
    }
}

pub(crate) async fn create(call: &Call<'_>) -> HandlerResult {
    let name = call.key_name()?;
    let mut new = read_new_key(name.clone(), &call.fields)?;
    new.transit.mac_key_bytes =
        match (new.key.algorithm.family(), call.fields.integer("key_size")?.unwrap_or(0)) {
            (Family::Hmac, size) => {
                let size = u16::try_from(size)
                    .ok()
                    .filter(|size| TransitProperties::MAC_KEY_BYTES.contains(size));
                Some(size.ok_or_else(|| {
                    VaultError::invalid(
                        "invalid key size for HMAC key, must be between 32 and 512 bytes",
                    )
                })?)
            }
            (_, 0) => None,
            _ => {
                return Err(VaultError::invalid(format!(
                    "key_size is not valid for algorithm {}",
                    new.key.algorithm
                )));
            }
        };
    match call.dispatch(&CreateTransitKey { new }).await {
        Ok(created) => changed(call, created.value).await,
        Err(error) if matches!(error.service(), Some(Error::AlreadyExists(_))) => {
            match show(call, &name).await {
                Ok(existing) => Ok(Reply::data(describe(&existing))
                    .with_warning(format!("key {name} already existed"))),
                Err(error) if error.status() == StatusCode::NOT_FOUND => {
                    Err(VaultError::rejected(format!(
                        "the name {name} belongs to an alias, another kind of key, or a deleted key that needs \
                         `strongroom key release-name`"
                    )))
                }
                Err(error) => Err(error),
            }
        }
        Err(error) => Err(error),
    }
}

pub(crate) async fn delete(call: &Call<'_>) -> HandlerResult {
    let named = call.named_key().await?;
    let deleted = call.dispatch(&DeleteTransitKey { name: named.name.clone() }).await;
    deleted.map_err(|error| named.context(KeyOperation::Delete).explain(error))?;
    Ok(Reply::empty())
}

pub(crate) async fn rotate(call: &Call<'_>) -> HandlerResult {
    let named = call.named_key().await?;
    let rotated = call.dispatch(&RotateKey::new(named.name.clone())).await;
    changed(
        call,
        rotated.map_err(|error| named.context(KeyOperation::Rotate).explain(error))?.value.key,
    )
    .await
}

pub(crate) async fn configure(call: &Call<'_>) -> HandlerResult {
    let fields = &call.fields;
    let min_decryption_version = fields.version("min_decryption_version")?;
    let config = TransitConfig {
        min_decryption_version: min_decryption_version.map(|version| version.max(Version::FIRST)),
        min_encryption_version: match fields.version("min_encryption_version")? {
            Some(Version(0)) => Edit::Clear,
            version => version.into(),
        },
        deletion_allowed: fields.optional_flag("deletion_allowed")?,
        rotation_period: rotation_period(fields)?
            .map_or(Edit::Keep, |period| period.map_or(Edit::Clear, Edit::Set)),
        must_be_exportable: fields.flag("exportable")?,
        allows_backup: fields.flag("allow_plaintext_backup")?,
    };
    let named = call.named_key().await?;
    let configured = call.dispatch(&ConfigureTransitKey { name: named.name.clone(), config }).await;
    let reply = changed(
        call,
        configured.map_err(|error| named.context(KeyOperation::Configure).explain(error))?.value,
    )
    .await?;
    if min_decryption_version == Some(Version(0)) {
        return Ok(reply.with_warning(
            "since Vault 0.3, transit key numbering starts at 1; forcing minimum to 1",
        ));
    }
    Ok(reply)
}

pub(crate) async fn trim(call: &Call<'_>) -> HandlerResult {
    let first_kept = match call.fields.version("min_available_version")? {
        None => return Err(VaultError::invalid("missing min_available_version")),
        Some(Version(0)) => {
            return Err(VaultError::invalid("minimum available version should be positive"));
        }
        Some(version) => version,
    };
    let named = call.named_key().await?;
    let trimmed = call.dispatch(&TrimTransitKey { name: named.name.clone(), first_kept }).await;
    changed(call, trimmed.map_err(|error| named.context(KeyOperation::Trim).explain(error))?.value)
        .await
}

/// Describes a key after a change. The change has succeeded, so failing to read the versions, for
/// which the caller may lack the permission, only leaves them out.
async fn changed(call: &Call<'_>, key: Key) -> HandlerResult {
    let mut versions = show(call, &key.name).await.map_or_default(|shown| shown.versions);
    versions.retain(|entry| entry.version <= key.latest());
    let is_late = versions.iter().any(|entry| entry.awaits_backup);
    let reply = Reply::data(describe(&TransitKey { key, versions }));
    Ok(if is_late {
        reply.with_warning("the new key material cannot be used until it is backed up")
    } else {
        reply
    })
}
