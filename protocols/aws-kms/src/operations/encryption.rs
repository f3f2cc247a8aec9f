//! Encrypts, decrypts and re-encrypts.

use crypto::{Header, SecretBytes, Suite};
use gateway::requests::{Decrypt, Encrypt, Reencrypt};
use gateway::{DecryptItem, EncryptItem, ReencryptItem};
use model_types::{KeyId, Scheme, Version};
use serde::Deserialize;
use serde_json::json;
use values::{Bytes64, SecretBase64};

use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::input::{EncryptionContext, aad, check_length, missing, one_of};
use crate::reply::{Reply, blob};
use crate::specs::{ENCRYPTION, SYMMETRIC, is_symmetric};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EncryptInput {
    key_id: String,
    plaintext: SecretBase64,
    encryption_context: EncryptionContext,
    encryption_algorithm: Option<String>,
}

/// The members of `Decrypt` and `ReEncrypt` that describe the source ciphertext.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SourceInput {
    ciphertext_blob: Option<Bytes64>,
    #[serde(alias = "SourceKeyId")]
    key_id: Option<String>,
    #[serde(alias = "SourceEncryptionContext")]
    encryption_context: EncryptionContext,
    #[serde(alias = "SourceEncryptionAlgorithm")]
    encryption_algorithm: Option<String>,
    dry_run_modifiers: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct DestinationInput {
    #[serde(rename = "DestinationKeyId")]
    key_id: String,
    #[serde(rename = "DestinationEncryptionContext")]
    encryption_context: EncryptionContext,
    #[serde(rename = "DestinationEncryptionAlgorithm")]
    encryption_algorithm: Option<String>,
}

/// A ciphertext, and the key that must decrypt it.
struct Source {
    target: Target,
    item: DecryptItem,
    algorithm: String,
    problem: Option<AwsError>,
}

pub(super) async fn encrypt(call: &mut Call<'_>) -> HandlerResult {
    let input: EncryptInput = call.input_with_options()?;
    check_length("Plaintext", input.plaintext.len(), 1..=4_096)?;
    let (algorithm, scheme, aad) =
        parse_options(input.encryption_algorithm, input.encryption_context)?;
    let target = call.target(&input.key_id).await?;
    let plaintext = SecretBytes::from_zeroizing(input.plaintext.into_zeroizing());
    let item = EncryptItem {
        plaintext,
        aad,
        context: Vec::new(),
        scheme,
        version: None,
        allows_old_version: false,
        oaep: None,
    };
    let result = call
        .perform(
            check_algorithm(&target, scheme),
            &Encrypt { name: target.name.clone(), items: vec![item] },
        )
        .await?;
    Ok(json!({"KeyId": call.key_arn(&target)?, "CiphertextBlob": blob(&result.bytes), "EncryptionAlgorithm": algorithm}).into())
}

pub(super) async fn decrypt(call: &mut Call<'_>) -> HandlerResult {
    let Source { target, item, algorithm, problem } = parse_source(call).await?;
    let result = call
        .perform(
            problem,
            &Decrypt { name: target.name.clone(), items: vec![item], recipients: Vec::new() },
        )
        .await?;
    let material = material_id(call, &target, result.version);
    Reply::with_secret(
        json!({"KeyId": call.key_arn(&target)?, "EncryptionAlgorithm": algorithm, "KeyMaterialId": material}),
        "Plaintext",
        result.secret,
    )
}

pub(super) async fn reencrypt(call: &mut Call<'_>) -> HandlerResult {
    let input: DestinationInput = call.input()?;
    let (to_algorithm, to_scheme, to_aad) =
        parse_options(input.encryption_algorithm, input.encryption_context)?;
    let Source { target, item, algorithm, problem } = parse_source(call).await?;
    let to = call.target(&input.key_id).await?;
    let from_version = Header::parse(&item.ciphertext).map(|header| Version(header.version));
    // Name no key in a denial, because either key could be its cause.
    call.resource = None;
    let item = ReencryptItem {
        from: item,
        to_key: Some(to.name.to_string()),
        to_aad: Some(to_aad),
        to_context: Vec::new(),
        to_version: None,
        to_scheme,
    };
    let result = call
        .perform(
            problem.or(check_algorithm(&to, to_scheme)),
            &Reencrypt { name: target.name.clone(), items: vec![item] },
        )
        .await?;
    Ok(json!({
        "CiphertextBlob": blob(&result.bytes), "SourceKeyId": call.key_arn(&target)?, "KeyId": call.key_arn(&to)?,
        "SourceEncryptionAlgorithm": algorithm, "DestinationEncryptionAlgorithm": to_algorithm,
        "SourceKeyMaterialId": from_version.ok().and_then(|version| material_id(call, &target, version)),
        "DestinationKeyMaterialId": material_id(call, &to, result.version),
    }).into())
}

pub(super) fn material_id(call: &Call<'_>, target: &Target, version: Version) -> Option<String> {
    target.key.as_ref().filter(|key| is_symmetric(key)).map(|key| call.material_id(key.id, version))
}

pub(super) fn check_algorithm(target: &Target, scheme: Option<Scheme>) -> Option<AwsError> {
    target.require(
        |key| is_symmetric(key) == scheme.is_none(),
        Code::InvalidKeyUsage,
        "The key's KeyUsage or KeySpec does not allow this operation or algorithm.",
    )
}

/// Returns the algorithm's name, its scheme, and the AAD.
fn parse_options(
    algorithm: Option<String>,
    context: EncryptionContext,
) -> Result<(String, Option<Scheme>, Vec<u8>), AwsError> {
    let algorithm = algorithm.unwrap_or_else(|| SYMMETRIC.into());
    let scheme = one_of("EncryptionAlgorithm", &algorithm, &ENCRYPTION)?;
    let aad = aad(context)?;
    if scheme.is_some() && !aad.is_empty() {
        return Err(
            Code::Validation.invalid("An asymmetric algorithm takes no encryption context.")
        );
    }
    Ok((algorithm, scheme, aad))
}

async fn parse_source(call: &mut Call<'_>) -> Result<Source, AwsError> {
    let input: SourceInput = call.input_with_options()?;
    let (algorithm, scheme, aad) =
        parse_options(input.encryption_algorithm, input.encryption_context)?;
    let ignores_ciphertext = call.request.dry_run
        && input.dry_run_modifiers.iter().flatten().any(|modifier| modifier == "IGNORE_CIPHERTEXT");
    let ciphertext = input.ciphertext_blob.map(|blob| blob.0).filter(|_| !ignores_ciphertext);
    let header = ciphertext
        .as_deref()
        .and_then(|bytes| Header::parse(bytes).ok())
        .filter(|_| scheme.is_none());
    match &ciphertext {
        Some(bytes) => check_length("CiphertextBlob", bytes.len(), 1..=6_144)?,
        None if ignores_ciphertext => {}
        None => return Err(missing("CiphertextBlob")),
    }
    let dispatcher = call.gateway.dispatcher();
    let maker = match header {
        Some(header) => dispatcher.find_key_by_id(&call.request, KeyId(header.key)).await?,
        None => None,
    };
    let maker_id = maker.as_ref().map(|key| key.id);
    let target = match &input.key_id {
        Some(key_id) => call.target(key_id).await?,
        None if scheme.is_some() || ignores_ciphertext => return Err(missing("KeyId")),
        None => Some(maker.ok_or_else(|| {
            Code::InvalidCiphertext.invalid("No key of this account made the ciphertext.")
        })?)
        .into(),
    };
    let is_right_key = |key: &model::Key| maker_id.is_none_or(|id| id == key.id);
    let problem = target.require(
        is_right_key,
        Code::IncorrectKey,
        "The key ID in the request does not identify the key that made the ciphertext.",
    );
    let problem = problem.or(check_algorithm(&target, scheme));
    let ciphertext = ciphertext.or_else(|| placeholder(target.key.as_ref()?)).unwrap_or_default();
    Ok(Source {
        target,
        item: DecryptItem { ciphertext, aad, scheme, ..DecryptItem::default() },
        algorithm,
        problem,
    })
}

/// A ciphertext that is good enough for a dry run, which reads only the header.
fn placeholder(key: &model::Key) -> Option<Vec<u8>> {
    let header = Header {
        suite: Suite::from_number(key.algorithm.material().suite?)?,
        key: key.id.0,
        version: key.primary.0,
    };
    Some([&header.bytes()[..], &[0; 64]].concat())
}
