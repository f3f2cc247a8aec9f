//! Imports and deletes key material.

use gateway::requests::{DeleteKeyMaterial, ImportKey, MakeImportParameters};
use gateway::{ImportItem, ImportKeyOptions};
use model_types::{Algorithm, KeyId, Scheme, Time};
use pipeline::Error;
use serde::Deserialize;
use serde_json::json;
use values::Bytes64;

use super::encryption::material_id;
use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::input::{check_length, one_of};
use crate::reply::{blob, timestamp};

/// The scheme, and whether its hash function is SHA-1. `None` is an algorithm that is not supported.
const ALGORITHMS: [(&str, Option<(Scheme, bool)>); 6] = [
    ("RSAES_OAEP_SHA_1", Some((Scheme::RsaOaepSha256, true))),
    ("RSAES_OAEP_SHA_256", Some((Scheme::RsaOaepSha256, false))),
    ("RSA_AES_KEY_WRAP_SHA_1", Some((Scheme::RsaAesKwp, true))),
    ("RSA_AES_KEY_WRAP_SHA_256", Some((Scheme::RsaAesKwp, false))),
    ("RSAES_PKCS1_V1_5", None),
    ("SM2PKE", None),
];
const WRAPPING_KEYS: [(&str, Algorithm); 3] = [
    ("RSA_2048", Algorithm::Rsa2048),
    ("RSA_3072", Algorithm::Rsa3072),
    ("RSA_4096", Algorithm::Rsa4096),
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ParametersInput {
    key_id: String,
    wrapping_algorithm: String,
    wrapping_key_spec: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImportInput {
    key_id: String,
    import_token: Bytes64,
    encrypted_key_material: Bytes64,
    valid_to: Option<f64>,
    expiration_model: Option<String>,
    import_type: Option<String>,
    key_material_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DeleteInput {
    key_id: String,
    key_material_id: Option<String>,
}

pub(super) async fn parameters(call: &mut Call<'_>) -> HandlerResult {
    let input: ParametersInput = call.input()?;
    let algorithm = one_of("WrappingAlgorithm", &input.wrapping_algorithm, &ALGORITHMS)?;
    let (scheme, uses_sha1) = algorithm.ok_or_else(|| {
        Code::UnsupportedOperation.invalid("This wrapping algorithm is not supported.")
    })?;
    let options = Some(ImportKeyOptions {
        algorithm: one_of("WrappingKeySpec", &input.wrapping_key_spec, &WRAPPING_KEYS)?,
        uses_sha1,
    });
    let target = call.target(&input.key_id).await?;
    let made = call
        .dispatch_unless(
            check_origin(&target),
            &MakeImportParameters { name: target.name.clone(), scheme, options },
        )
        .await?
        .value;
    // The leader checks the import key, so the token needs no protection.
    let token = [&made.id.0[..], &made.expires_at.0.to_be_bytes()].concat();
    Ok(json!({
        "KeyId": call.key_arn(&target)?, "ImportToken": blob(&token), "PublicKey": blob(&made.public_key),
        "ParametersValidTo": timestamp(made.expires_at.0),
    }).into())
}

pub(super) async fn import(call: &mut Call<'_>) -> HandlerResult {
    let input: ImportInput = call.input()?;
    check_length("EncryptedKeyMaterial", input.encrypted_key_material.0.len(), 1..=6_144)?;
    let invalid_token = "The import token is not one of this key, or has been used.";
    let token =
        input.import_token.0.split_first_chunk().and_then(|(id, end)| {
            Some((KeyId(*id), Time(u64::from_be_bytes(end.try_into().ok()?))))
        });
    let (id, valid_until) = token.ok_or_else(|| Code::InvalidImportToken.invalid(invalid_token))?;
    let expires_at = input.expiry()?;
    let target = call.target(&input.key_id).await?;
    let is_usable = match &target.key {
        Some(key) => call.gateway.dispatcher().has_import_key(&call.request, key.id, id).await?,
        None => false,
    };
    // Dispatch the request even if its import token was already used, because it may be a retry.
    let item = ImportItem {
        id,
        sealed: input.encrypted_key_material.0,
        expires_at,
        is_new_version: false,
        reports_wrong_material: true,
    };
    let problem = check_origin(&target).or(target.require(
        |key| is_current_material(call, key, input.key_material_id.as_deref()),
        Code::IncorrectKeyMaterial,
        "KeyMaterialId must be the id of the key's current material.",
    ));
    let request = ImportKey { name: target.name.clone(), item };
    let imported = call.dispatch_unless(problem, &request).await.map_err(|error| {
        if is_usable || error.service() != Some(&Error::Cryptographic) {
            error.for_fields(&["material"], Code::IncorrectKeyMaterial)
        } else if valid_until <= call.gateway.now() {
            Code::ExpiredImportToken.with("The import token has expired.")
        } else {
            Code::InvalidImportToken.with(invalid_token)
        }
    })?;
    let material = material_id(call, &target, imported.value.key.primary);
    Ok(json!({"KeyId": call.key_arn(&target)?, "KeyMaterialId": material}).into())
}

/// Whether the member `KeyMaterialId` is absent, or names the key's primary version.
fn is_current_material(call: &Call<'_>, key: &model::Key, id: Option<&str>) -> bool {
    id.is_none_or(|id| id == call.material_id(key.id, key.primary))
}

pub(super) async fn delete(call: &mut Call<'_>) -> HandlerResult {
    let input: DeleteInput = call.input()?;
    let target = call.current_target(&input.key_id).await?;
    let is_current =
        |key: &model::Key| is_current_material(call, key, input.key_material_id.as_deref());
    let problem = check_origin(&target)
        .or(target.require(
            is_current,
            Code::UnsupportedOperation,
            "Only the current key material can be deleted.",
        ))
        .or(target.require(
            |key| !key.deletion_protection,
            Code::AccessDenied,
            "The key's deletion protection is on.",
        ));
    let key = call
        .dispatch_unless(problem, &DeleteKeyMaterial { name: target.name.clone() })
        .await?
        .value
        .key;
    Ok(json!({"KeyId": call.key_arn(&target)?, "KeyMaterialId": material_id(call, &target, key.primary)}).into())
}

fn check_origin(target: &Target) -> Option<AwsError> {
    target.require(
        |key| key.traits.is_imported() && key.is_in_aws(),
        Code::UnsupportedOperation,
        "The key's origin is not EXTERNAL.",
    )
}

impl ImportInput {
    fn expiry(&self) -> Result<Option<Time>, AwsError> {
        if self.import_type.as_ref().is_some_and(|import_type| {
            import_type != "EXISTING_KEY_MATERIAL" && import_type != "NEW_KEY_MATERIAL"
        }) {
            return Err(Code::Validation
                .invalid("ImportType must be NEW_KEY_MATERIAL or EXISTING_KEY_MATERIAL."));
        }
        let models = [("KEY_MATERIAL_EXPIRES", true), ("KEY_MATERIAL_DOES_NOT_EXPIRE", false)];
        let expires = one_of(
            "ExpirationModel",
            self.expiration_model.as_deref().unwrap_or(models[0].0),
            &models,
        )?;
        let since_1970 =
            self.valid_to.and_then(|seconds| std::time::Duration::try_from_secs_f64(seconds).ok());
        let at = since_1970
            .and_then(|duration| u64::try_from(duration.as_millis()).ok())
            .filter(|millis| *millis <= values::Time::MAX.0);
        if expires != self.valid_to.is_some() || expires != at.is_some() {
            return Err(Code::Validation.invalid("ValidTo must be a date if ExpirationModel is KEY_MATERIAL_EXPIRES, and absent otherwise."));
        }
        Ok(at.map(Time))
    }
}
