//! Encrypts, decrypts, rewraps, and generates data keys.

use crypto::envelope::HEADER_LEN;
use crypto::{Header, SecretBytes};
use gateway::requests::{CreateTransitKey, Decrypt, Encrypt, MakeDataKey, Reencrypt};
use gateway::{DecryptItem, EncryptItem, NewTransitKey, OperationResult, ReencryptItem};
use model_types::{Family, Version};
use pipeline::{EntityKind, Error, ResolvedKey};

use super::batch::{Batch, partial_failure_status, run, split_versioned, versioned};
use super::key_type::{algorithm, new_key};
use crate::call::{Call, HandlerResult, Mode, NamedKey};
use crate::error::{KeyOperation, VaultError};
use crate::fields::{Fields, decode_base64};
use crate::reply::{Datum, Object, Reply, plain};

pub(crate) async fn encrypt(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    let partial_failure = partial_failure_status(&call.fields)?;
    batch.require("plaintext", "missing plaintext to encrypt")?;
    // Vault takes `null` for an empty plaintext, but not in a batch.
    if batch.is_list() && !batch.items().iter().all(|item| item.has("plaintext")) {
        return Err(VaultError::invalid("missing plaintext to encrypt"));
    }
    let has_context = batch.has_context()?;
    let mut named = call.named_key().await?;
    let parse = |named: &NamedKey| {
        batch.parse(|item| {
            reject_nonce(item)?;
            check_padding(item)?;
            let plaintext = item.secret("plaintext")?;
            let version = item.key_version()?;
            let aad = item.bytes("associated_data")?;
            let context = named.derivation_context(item)?;
            Ok((
                EncryptItem {
                    plaintext,
                    aad,
                    context,
                    scheme: None,
                    version,
                    allows_old_version: version.is_some(),
                    oaep: None,
                },
                version,
            ))
        })
    };
    let mut parsed = parse(&named)?;
    if let Some(key) = named.key.as_ref().filter(|key| !key.is_name_released()) {
        // If the leader has deleted this key, the request must create another instead.
        let resolved = ResolvedKey { must_hold_name: true, ..ResolvedKey::new(key) };
        call.request.set_resolved_keys(vec![resolved]);
    } else if parsed.iter().any(Result::is_ok) {
        Box::pin(create_on_first_use(call, &named, has_context)).await?;
        named = call.named_key().await?;
        parsed = parse(&named)?;
    }
    let request = |items| Encrypt { name: named.name.clone(), items };
    let results = run(call, named.context(KeyOperation::Encrypt), parsed, request, |_, result| {
        Ok(ciphertext(&named, &result))
    })
    .await?;
    batch.reply_with_status(results, partial_failure)
}

/// Creates a missing key if the caller may. Otherwise the encryption reports that it is missing.
async fn create_on_first_use(
    call: &Call<'_>,
    named: &NamedKey,
    is_derived: bool,
) -> Result<(), VaultError> {
    let new = match key_for_first_use(&call.fields, named, is_derived) {
        Ok(new) => new,
        Err(error) => {
            // This error tells that the key is missing, which only an authorized caller may learn.
            let probe = Encrypt {
                name: named.name.clone(),
                items: vec![EncryptItem {
                    plaintext: SecretBytes::from_zeroizing(Vec::new().into()),
                    aad: Vec::new(),
                    context: Vec::new(),
                    scheme: None,
                    version: None,
                    allows_old_version: false,
                    oaep: None,
                }],
            };
            return match call
                .dispatch_separately(&call.request.credential, Mode::DryRun, &probe)
                .await
            {
                Err(missing) if missing.is_missing(EntityKind::Key) => Err(error),
                // The encryption itself reports anything else.
                Ok(_) | Err(_) => Ok(()),
            };
        }
    };
    match call
        .dispatch_separately(&call.request.credential, Mode::Execute, &CreateTransitKey { new })
        .await
    {
        Err(error)
            if !matches!(error.service(), Some(Error::Forbidden | Error::AlreadyExists(_))) =>
        {
            Err(error)
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

fn key_for_first_use(
    fields: &Fields<'_>,
    named: &NamedKey,
    is_derived: bool,
) -> Result<NewTransitKey, VaultError> {
    let algorithm = algorithm(fields)?;
    if algorithm.family() != Family::Aead {
        return Err(VaultError::invalid(format!(
            "unknown key type {} for this operation",
            fields.text("type")?
        )));
    }
    new_key(named.name.clone(), algorithm, is_derived, fields.flag("convergent_encryption")?)
}

pub(crate) async fn decrypt(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    let partial_failure = partial_failure_status(&call.fields)?;
    batch.require("ciphertext", "missing ciphertext to decrypt")?;
    batch.has_context()?;
    let named = call.named_key().await?;
    let parsed = batch
        .parse(|item| to_decrypt(&named, item).map(|(item, version)| (item, Some(version))))?;
    let request = |items| Decrypt { name: named.name.clone(), items, recipients: Vec::new() };
    let render = |_, result: OperationResult| {
        Ok(Object::default().with_datum("plaintext", Datum::base64(&plain(result.secret)?)))
    };
    batch.reply_with_status(
        run(call, named.context(KeyOperation::Decrypt), parsed, request, render).await?,
        partial_failure,
    )
}

pub(crate) async fn rewrap(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    batch.has_context()?;
    let named = call.named_key().await?;
    let parsed = batch.parse(|item| {
        reject_nonce(item)?;
        let ((from, version), to_version) = (to_decrypt(&named, item)?, item.key_version()?);
        Ok((
            ReencryptItem {
                to_scheme: None,
                from,
                to_key: None,
                to_aad: None,
                to_context: Vec::new(),
                to_version,
            },
            Some(version),
        ))
    })?;
    let request = |items| Reencrypt { name: named.name.clone(), items };
    batch.reply(
        run(call, named.context(KeyOperation::Decrypt), parsed, request, |_, result| {
            Ok(ciphertext(&named, &result))
        })
        .await?,
    )
}

pub(crate) async fn data_key(call: &Call<'_>) -> HandlerResult {
    let fields = &call.fields;
    let wrapped_only = match call.parameter(0) {
        Some("plaintext") => false,
        Some("wrapped") => true,
        Some(_) | None => {
            return Err(VaultError::invalid("Invalid path, must be 'plaintext' or 'wrapped'"));
        }
    };
    let bits = [128, 256, 512].into_iter().find(|bits: &u16| {
        fields.integer("bits").is_ok_and(|requested| requested.unwrap_or(256) == i64::from(*bits))
    });
    let bits = bits
        .ok_or_else(|| VaultError::invalid("invalid bit length: `bits` must be 128, 256 or 512"))?;
    reject_nonce(fields)?;
    check_padding(fields)?;
    let version = fields.key_version()?;
    let named = call.named_key().await?;
    let aad = fields.bytes("associated_data")?;
    let context = named.derivation_context(fields)?;
    let request = MakeDataKey {
        version,
        allows_any_size: false,
        name: named.name.clone(),
        bits,
        aad,
        context,
        recipient: None,
        wrapped_only,
    };
    let generated = call
        .dispatch(&request)
        .await
        .map_err(|error| named.context(KeyOperation::Encrypt).explain(error))?;
    let data = ciphertext(&named, &generated);
    Ok(Reply::data(if wrapped_only {
        data
    } else {
        data.with_datum("plaintext", Datum::base64(&plain(generated.secret)?))
    }))
}

fn to_decrypt(named: &NamedKey, item: &Fields<'_>) -> Result<(DecryptItem, Version), VaultError> {
    check_padding(item)?;
    let text = item.text("ciphertext")?;
    if text.is_empty() {
        return Err(VaultError::invalid("missing ciphertext to decrypt"));
    }
    let (version, base64) = split_versioned(&text, "ciphertext")?;
    let mut ciphertext = decode_base64(base64)
        .ok_or_else(|| VaultError::invalid("invalid ciphertext: could not decode base64"))?;
    let item = DecryptItem {
        ciphertext: std::mem::take(&mut *ciphertext),
        aad: item.bytes("associated_data")?,
        context: named.derivation_context(item)?,
        version: Some(version),
        ..DecryptItem::default()
    };
    Ok((item, version))
}

fn reject_nonce(item: &Fields<'_>) -> Result<(), VaultError> {
    if !item.text("nonce")?.is_empty() {
        return Err(VaultError::invalid("provided nonce not allowed for this key"));
    }
    Ok(())
}

fn check_padding(item: &Fields<'_>) -> Result<(), VaultError> {
    for name in ["padding_scheme", "encrypt_padding_scheme", "decrypt_padding_scheme"] {
        if !matches!(&*item.text(name)?, "" | "oaep") {
            return Err(VaultError::invalid(format!("`{name}` must be oaep")));
        }
    }
    Ok(())
}

/// Renders a ciphertext. That of a migrated version loses its header, so that Vault can decrypt it.
fn ciphertext(named: &NamedKey, result: &OperationResult) -> Object {
    let has_header = named.key.as_ref().is_some_and(|key| key.algorithm.family() == Family::Aead);
    let is_migrated =
        has_header && Header::parse(&result.bytes).is_ok_and(|header| header.suite.is_vault());
    let bytes = &result.bytes[if is_migrated { HEADER_LEN } else { 0 }..];
    Object::default()
        .with("ciphertext", versioned(result.version, bytes))
        .with("key_version", result.version.0)
}
