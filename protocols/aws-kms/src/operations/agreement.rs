//! Returns public keys, and makes shared secrets with ECDH and ML-KEM.

use crypto::key::PublicKey;
use gateway::requests::{Agree, Decapsulate, Encapsulate, ShowPublicKey};
use gateway::{AgreeItem, DecapsulateItem};
use serde::Deserialize;
use serde_json::{Value, json};
use values::Bytes64;

use super::keys::origin_name;
use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::input::{KeyInput, check_length, missing, one_of};
use crate::reply::{Reply, blob};
use crate::specs;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgreeInput {
    key_id: String,
    key_agreement_algorithm: String,
    public_key: Bytes64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct KemInput {
    key_id: String,
    encapsulation_algorithm: String,
    shared_secret_ciphertext_blob: Option<Bytes64>,
}

pub(super) async fn public_key(call: &mut Call<'_>) -> HandlerResult {
    let target = call.target(&call.input::<KeyInput>()?.key_id).await?;
    let problem = target
        .require(
            |key| key.algorithm.has_public_key(),
            Code::UnsupportedOperation,
            "The key is symmetric.",
        )
        .or(check_kind(&target));
    let public = call
        .dispatch_unless(problem, &ShowPublicKey { name: target.name.clone(), version: None })
        .await?
        .value;
    let mut reply = Value::from(specs::describe(public.algorithm, public.purpose));
    (reply["KeyId"], reply["PublicKey"]) =
        (call.key_arn(&target)?.into(), blob(&PublicKey::new(public.algorithm, public.raw).spki()));
    Ok(reply.into())
}

pub(super) async fn derive(call: &mut Call<'_>) -> HandlerResult {
    let input: AgreeInput = call.input_with_options()?;
    one_of("KeyAgreementAlgorithm", &input.key_agreement_algorithm, &[("ECDH", ())])?;
    check_length("PublicKey", input.public_key.0.len(), 1..=8_192)?;
    let target = call.target(&input.key_id).await?;
    let request = Agree {
        name: target.name.clone(),
        item: AgreeItem { public_key: input.public_key.0, version: None },
        recipient: None,
    };
    let result = call.dispatch_unless(check_kind(&target), &request).await?;
    let public = json!({"KeyId": call.key_arn(&target)?, "KeyAgreementAlgorithm": "ECDH", "KeyOrigin": target.key.as_ref().map(origin_name)});
    Reply::with_secret(public, "SharedSecret", result.secret)
}

pub(super) async fn encapsulate(call: &mut Call<'_>) -> HandlerResult {
    let target = call.input_with_options::<KemInput>()?.target(call).await?;
    let result = call
        .dispatch_unless(
            check_kind(&target),
            &Encapsulate { name: target.name.clone(), recipient: None },
        )
        .await?;
    let public = json!({"KeyId": call.key_arn(&target)?, "EncapsulationAlgorithm": "ML_KEM", "SharedSecretCiphertextBlob": blob(&result.bytes)});
    Reply::with_secret(public, "SharedSecret", result.secret)
}

pub(super) async fn decapsulate(call: &mut Call<'_>) -> HandlerResult {
    let mut input: KemInput = call.input_with_options()?;
    let ciphertext = input
        .shared_secret_ciphertext_blob
        .take()
        .ok_or_else(|| missing("SharedSecretCiphertextBlob"))?
        .0;
    let target = input.target(call).await?;
    let request = Decapsulate {
        name: target.name.clone(),
        item: DecapsulateItem { ciphertext, version: None, accept_compromised: false },
        recipient: None,
    };
    let result = call
        .dispatch_unless(check_kind(&target), &request)
        .await
        .map_err(|error| error.for_fields(&["ciphertext"], Code::InvalidCiphertext))?;
    Reply::with_secret(
        json!({"KeyId": call.key_arn(&target)?, "EncapsulationAlgorithm": "ML_KEM"}),
        "SharedSecret",
        result.secret,
    )
}

fn check_kind(target: &Target) -> Option<AwsError> {
    target.require(
        model::Key::is_in_aws,
        Code::InvalidKeyUsage,
        "The AWS API cannot use keys of this kind.",
    )
}

impl KemInput {
    async fn target(&self, call: &mut Call<'_>) -> Result<Target, AwsError> {
        one_of("EncapsulationAlgorithm", &self.encapsulation_algorithm, &[("ML_KEM", ())])?;
        call.target(&self.key_id).await
    }
}
