//! Generates data keys, data key pairs and random bytes.

use gateway::requests::{DrawRandom, MakeDataKey, MakeDataKeyPair};
use serde::Deserialize;
use serde_json::json;

use super::encryption::{check_algorithm, material_id};
use crate::call::{Call, HandlerResult};
use crate::error::Code;
use crate::input::{EncryptionContext, aad, missing, number, one_of, violation};
use crate::reply::{Reply, blob};
use crate::specs::parse_spec;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DataKeyInput {
    key_id: String,
    encryption_context: EncryptionContext,
    number_of_bytes: Option<i64>,
    key_spec: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PairInput {
    key_id: String,
    encryption_context: EncryptionContext,
    key_pair_spec: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RandomInput {
    number_of_bytes: Option<i64>,
    custom_key_store_id: Option<String>,
}

pub(super) async fn generate(call: &mut Call<'_>) -> HandlerResult {
    let input: DataKeyInput = call.input_with_options()?;
    let bytes = match (input.number_of_bytes, &input.key_spec) {
        (Some(bytes), None) => number("NumberOfBytes", bytes, 1..=1_024)?,
        (None, Some(spec)) => one_of("KeySpec", spec, &[("AES_256", 32), ("AES_128", 16)])?,
        (Some(_), Some(_)) | (None, None) => {
            return Err(
                Code::Validation.invalid("Please specify either number of bytes or key spec.")
            );
        }
    };
    let aad = aad(input.encryption_context)?;
    let target = call.target(&input.key_id).await?;
    let request = MakeDataKey {
        version: None,
        name: target.name.clone(),
        bits: 8 * bytes,
        allows_any_size: true,
        aad,
        context: Vec::new(),
        recipient: None,
        wrapped_only: omits_plaintext(call),
    };
    let result = call.dispatch_unless(check_algorithm(&target, None), &request).await?;
    let material = material_id(call, &target, result.version);
    Reply::with_secret(
        json!({"KeyId": call.key_arn(&target)?, "CiphertextBlob": blob(&result.bytes), "KeyMaterialId": material}),
        "Plaintext",
        result.secret,
    )
}

pub(super) async fn generate_pair(call: &mut Call<'_>) -> HandlerResult {
    let input: PairInput = call.input_with_options()?;
    let (algorithm, _) = parse_spec("KeyPairSpec", &input.key_pair_spec)?;
    if !algorithm.has_public_key() {
        return Err(violation("KeyPairSpec", format_args!("be asymmetric")));
    }
    let aad = aad(input.encryption_context)?;
    let target = call.target(&input.key_id).await?;
    let request = MakeDataKeyPair {
        name: target.name.clone(),
        algorithm,
        aad,
        recipient: None,
        wrapped_only: omits_plaintext(call),
    };
    let result = call.dispatch_unless(check_algorithm(&target, None), &request).await?;
    let public = json!({
        "KeyId": call.key_arn(&target)?, "KeyPairSpec": input.key_pair_spec, "PublicKey": blob(&result.public_key),
        "PrivateKeyCiphertextBlob": blob(&result.bytes), "KeyMaterialId": material_id(call, &target, result.version),
    });
    Reply::with_secret(public, "PrivateKeyPlaintext", result.secret)
}

pub(super) async fn random(call: &mut Call<'_>) -> HandlerResult {
    let input: RandomInput = call.input_with_options()?;
    if input.custom_key_store_id.is_some() {
        return Err(Code::UnsupportedOperation.invalid("There are no custom key stores."));
    }
    let bytes = number(
        "NumberOfBytes",
        input.number_of_bytes.ok_or_else(|| missing("NumberOfBytes"))?,
        1..=1_024,
    )?;
    Reply::with_secret(
        json!({}),
        "Plaintext",
        Some(call.dispatch(&DrawRandom { bytes: bytes.into(), recipient: None }).await?),
    )
}

fn omits_plaintext(call: &Call<'_>) -> bool {
    call.operation.name.ends_with("WithoutPlaintext")
}
