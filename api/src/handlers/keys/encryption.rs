//! Handlers for encryption, decryption, re-encryption, data keys and random bytes.

use crypto::SecretBytes;
use gateway::requests::{
    Decrypt, DecryptAny, DrawRandom, Encrypt, MakeDataKey, MakeDataKeyPair, Reencrypt,
};
use gateway::{
    DecryptItem, Dispatcher, EncryptItem, OperationResult, Recipient, ReencryptItem, SecretOutput,
    Services,
};
use model_types::Version;
use pipeline::Error;
use serde::Serialize;
use wire::recipient::{DataKey, Plaintext, PlaintextOrSealed, Random};
use wire::{AAD_MAX, Bytes64, Ciphertext, PLAINTEXT_MAX, RANDOM_MAX, SecretBase64};

use crate::parse::batch::{BatchItems, ResponseForm};
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn encrypt(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, |item: wire::Encrypt, prefix| {
        check_size(prefix, "plaintext", item.plaintext.len(), PLAINTEXT_MAX)?;
        check_size(prefix, "aad", item.aad.0.len(), AAD_MAX)?;
        let plaintext = SecretBytes::from_zeroizing(item.plaintext.into_zeroizing());
        Ok(EncryptItem {
            plaintext,
            aad: item.aad.0,
            context: item.context.0,
            scheme: item.scheme,
            version: item.version.map(Version),
            allows_old_version: false,
            oaep: None,
        })
    })?;
    let results = dispatcher.dispatch(&call.request, &Encrypt { name, items }).await?;
    form.json(results, to_ciphertext, &call)
}

pub(crate) async fn reencrypt(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, |item: wire::Reencrypt, prefix| {
        check_size(prefix, "aad", item.aad.0.len(), AAD_MAX)?;
        check_size(prefix, "to_aad", item.to_aad.as_ref().map_or(0, |aad| aad.0.len()), AAD_MAX)?;
        Ok(ReencryptItem {
            to_scheme: None,
            from: DecryptItem {
                aad: item.aad.0,
                context: item.context.0,
                accept_compromised: item.accept_compromised,
                ..to_decrypt(item.ciphertext, None)
            },
            to_key: item.to_key,
            to_aad: item.to_aad.map(|aad| aad.0),
            to_context: item.to_context.0,
            to_version: None,
        })
    })?;
    let results = dispatcher.dispatch(&call.request, &Reencrypt { name, items }).await?;
    let cluster = dispatcher.cluster_id()?.map(|id| id.to_string());
    let with_cluster = |result| Ciphertext { cluster: cluster.clone(), ..to_ciphertext(result) };
    form.json(results, with_cluster, &call)
}

/// Decrypts with the key that the URL path names.
pub(crate) async fn decrypt(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let (items, recipients, form) = parse_decrypt_items(&call)?;
    let results = dispatcher.dispatch(&call.request, &Decrypt { name, items, recipients }).await?;
    render_plaintexts(results, form, &call)
}

/// Decrypts with the key that each ciphertext's header identifies.
pub(crate) async fn decrypt_any(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let (items, recipients, form) = parse_decrypt_items(&call)?;
    let results = dispatcher.dispatch(&call.request, &DecryptAny { items, recipients }).await?;
    render_plaintexts(results, form, &call)
}

type DecryptItems = (Vec<DecryptItem>, Vec<Option<Recipient>>, ResponseForm);

fn parse_decrypt_items(call: &RestRequest) -> Result<DecryptItems, ApiError> {
    let mut recipients = Vec::new();
    let BatchItems { items, form } = BatchItems::read(call, |item: wire::Decrypt, prefix| {
        check_size(prefix, "aad", item.aad.0.len(), AAD_MAX)?;
        recipients.push(recipient(item.recipient.as_ref(), &item.aad.0, prefix)?);
        Ok(DecryptItem {
            aad: item.aad.0,
            context: item.context.0,
            scheme: item.scheme,
            accept_compromised: item.accept_compromised,
            ..to_decrypt(item.ciphertext, item.version)
        })
    })?;
    Ok((items, recipients, form))
}

/// Starts an item with its ciphertext and version. Vault's text form of a ciphertext has both.
fn to_decrypt(Bytes64(ciphertext): Bytes64, version: Option<u32>) -> DecryptItem {
    let (version, ciphertext) = match wire::VaultText::decode(&ciphertext) {
        Some((prefixed, bytes)) => (version.or(Some(prefixed)), bytes),
        None => (version, ciphertext),
    };
    DecryptItem { ciphertext, version: version.map(Version), ..DecryptItem::default() }
}

fn render_plaintexts(
    results: Vec<Result<OperationResult, Error>>,
    form: ResponseForm,
    call: &RestRequest,
) -> HandlerResult {
    let size = results.iter().flatten().map(result_json_size).sum();
    let plaintext =
        |OperationResult { secret, key, version, is_compromised, .. }: OperationResult| Plaintext {
            secret: render_secret(&secret.expect("a decryption result contains a plaintext")),
            key,
            version: version.0,
            compromised: is_compromised,
        };
    form.secret(results, plaintext, size, call)
}

pub(crate) async fn data_key(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body: wire::DataKeyRequest = call.json()?;
    check_size("", "aad", body.aad.0.len(), AAD_MAX)?;
    let recipient = recipient(body.recipient.as_ref(), &body.aad.0, "")?;
    let bits = u16::try_from(body.bits).map_err(|_| {
        let bits = body.bits;
        ApiError::invalid(format!("`bits` is {bits}, but must be 128, 192, 256 or 512"))
    })?;
    let aad = body.aad.0;
    let wrapped_only = body.wrapped_only;
    let request = MakeDataKey {
        version: None,
        allows_any_size: false,
        name,
        bits,
        aad,
        context: body.context.0,
        recipient,
        wrapped_only,
    };
    let generated = dispatcher.dispatch(&call.request, &request).await?;
    let size = result_json_size(&generated);
    let secret = generated.secret.as_ref().map(render_secret);
    let ciphertext = generated.bytes.into();
    Reply::secret(
        &DataKey { secret, ciphertext, key: generated.key, version: generated.version.0 },
        size,
    )
}

pub(crate) async fn data_key_pair(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let wire::DataKeyPairRequest { algorithm, aad, wrapped_only, recipient: to } = call.json()?;
    check_size("", "aad", aad.0.len(), AAD_MAX)?;
    let recipient = recipient(to.as_ref(), b"", "")?;
    let request = MakeDataKeyPair { name, algorithm, aad: aad.0, recipient, wrapped_only };
    with_secret(
        dispatcher.dispatch(&call.request, &request).await?,
        |generated, private_key, sealed| wire::DataKeyPair {
            public_key: generated.public_key.into(),
            private_key,
            sealed,
            wrapped_private_key: generated.bytes.into(),
            key: generated.key,
            version: generated.version.0,
        },
    )
}

pub(crate) async fn random(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let body: wire::RandomRequest = call.json()?;
    if !(1..=RANDOM_MAX).contains(&body.bytes) {
        let bytes = body.bytes;
        return Err(ApiError::invalid(format!(
            "`bytes` is {bytes}, but must be 1 to {RANDOM_MAX}"
        )));
    }
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let request = DrawRandom { bytes: body.bytes as usize, recipient };
    let random_bytes = dispatcher.dispatch(&call.request, &request).await?;
    let response = match render_secret(&random_bytes) {
        PlaintextOrSealed::Plaintext(random) => Random::Random(random),
        PlaintextOrSealed::Sealed(sealed) => Random::Sealed(sealed),
    };
    Reply::secret(&response, json_size(secret_len(&random_bytes), 0))
}

pub(crate) fn recipient(
    key: Option<&Bytes64>,
    aad: &[u8],
    prefix: &str,
) -> Result<Option<Recipient>, ApiError> {
    let Some(Bytes64(key)) = key else { return Ok(None) };
    if crypto::seal::recipient_algorithm(key.len()).is_none() {
        let actual_len = key.len();
        return Err(ApiError::invalid(format!(
            "`{prefix}recipient` must be an X25519 key of 32 bytes, or a raw ML-KEM or X-Wing key, \
             but has {actual_len} bytes"
        )));
    }
    Ok(Some(Recipient::new(key.clone(), aad)))
}

/// Builds the JSON response for a result that contains a secret. `render` receives the secret
/// either in plaintext or encrypted to the public key that the caller supplied.
pub(crate) fn with_secret<T: Serialize>(
    mut result: OperationResult,
    render: impl FnOnce(OperationResult, Option<SecretBase64>, Option<Bytes64>) -> T,
) -> HandlerResult {
    let size = result_json_size(&result);
    let secret = result.secret.take();
    let (plain, sealed) = match secret.as_ref().map(render_secret) {
        Some(PlaintextOrSealed::Plaintext(plain)) => (Some(plain), None),
        Some(PlaintextOrSealed::Sealed(sealed)) => (None, Some(sealed)),
        None => (None, None),
    };
    Reply::secret(&render(result, plain, sealed), size)
}

fn result_json_size(result: &OperationResult) -> usize {
    let secret = result.secret.as_ref().map_or(0, secret_len);
    json_size(secret + result.bytes.len() + result.public_key.len(), result.key.len())
}

/// Copies a secret into its JSON type, which is also zeroized on drop.
fn render_secret(secret: &SecretOutput) -> PlaintextOrSealed {
    match secret {
        SecretOutput::Plain(secret) => {
            PlaintextOrSealed::Plaintext(secret.expose(|bytes| SecretBase64::from(bytes.to_vec())))
        }
        SecretOutput::Sealed(sealed) => PlaintextOrSealed::Sealed(Bytes64(sealed.clone())),
    }
}

fn secret_len(secret: &SecretOutput) -> usize {
    match secret {
        SecretOutput::Plain(secret) => secret.len(),
        SecretOutput::Sealed(sealed) => sealed.len(),
    }
}

fn to_ciphertext(
    OperationResult { bytes, key, version, is_compromised, .. }: OperationResult,
) -> Ciphertext {
    Ciphertext {
        ciphertext: bytes.into(),
        key,
        version: version.0,
        compromised: is_compromised,
        cluster: None,
    }
}

/// An upper bound on the JSON size of an operation's result, given the lengths of its payload and
/// key name. It allows for base64, encryption overhead, field names and error text.
fn json_size(bytes: usize, name: usize) -> usize {
    (bytes + 64).div_ceil(3) * 4 + name + 512
}

/// Fails if a request field is longer than `max` bytes. The error names the field, preceded by
/// `prefix`, such as `batch[3].`.
pub(crate) fn check_size(
    prefix: &str,
    field: &str,
    actual_len: usize,
    max: usize,
) -> Result<(), ApiError> {
    if actual_len <= max {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "`{prefix}{field}` has {actual_len} bytes, at most {max} are allowed"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::status_and_detail;

    fn detail(error: ApiError) -> String {
        let (status, detail) = status_and_detail(error);
        assert_eq!(status, 422);
        detail
    }

    #[test]
    fn a_size_error_states_the_size_and_the_limit() {
        assert!(check_size("", "aad", 4, 4).is_ok());
        let invalid = check_size("batch[1].", "aad", 5, 4).unwrap_err();
        assert_eq!(detail(invalid), "`batch[1].aad` has 5 bytes, at most 4 are allowed");
    }

    #[test]
    fn a_recipient_is_a_key_of_32_bytes() {
        assert!(recipient(None, b"", "").unwrap().is_none());
        assert!(recipient(Some(&Bytes64(vec![1; 32])), b"", "").unwrap().is_some());
        let short = recipient(Some(&Bytes64(vec![1; 31])), b"", "batch[2].").err().unwrap();
        assert!(
            detail(short).starts_with("`batch[2].recipient` must be an X25519 key of 32 bytes")
        );
    }
}
