//! Makes and verifies HMACs, with a key of any type.

use gateway::requests::{Mac, VerifyMac};
use gateway::{MacItem, OperationResult, VerifyMacItem};
use model_types::HashFunction;

use super::batch::{Batch, run, split_versioned, versioned};
use super::hash_choice::HashChoice;
use super::signing::with_verdicts;
use super::tools::hash_function;
use crate::call::{Call, HandlerResult};
use crate::error::{KeyOperation, VaultError};
use crate::fields::{Fields, decode_base64};
use crate::reply::Object;

pub(crate) async fn generate(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    let (named, version, hash_name) = HashChoice::for_hmac(call)?.resolve(call).await?;
    let transit_hash = Some(hash(&hash_name)?);
    let parsed = batch.parse(|item| {
        Ok((MacItem { message: input(item)?, version, algorithm: None, transit_hash }, version))
    })?;
    let request = |items| Mac { name: named.name.clone(), items };
    let render = |_, result: OperationResult| {
        Ok(Object::default().with("hmac", versioned(result.version, &result.bytes)))
    };
    batch.reply(run(call, named.context(KeyOperation::Hmac), parsed, request, render).await?)
}

pub(super) async fn verify(call: &Call<'_>, batch: &Batch<'_>) -> HandlerResult {
    let transit_hash = Some(hash(&HashChoice::for_hmac(call)?.by_either_field)?);
    let named = call.named_key().await?;
    let parsed = batch.parse(|item| {
        let message = input(item)?;
        let text = item.text("hmac")?;
        let (version, base64) = split_versioned(&text, "HMAC")?;
        let mac = decode_base64(base64)
            .ok_or_else(|| VaultError::invalid("unable to decode verification HMAC as base64"))?
            .to_vec();
        let version = Some(version);
        Ok((
            VerifyMacItem {
                message,
                mac,
                version,
                accept_compromised: false,
                algorithm: None,
                transit_hash,
            },
            version,
        ))
    })?;
    let request = |items| VerifyMac { name: named.name.clone(), items };
    let render = |_, result: OperationResult| Ok(!result.is_invalid);
    batch.reply(with_verdicts(
        run(call, named.context(KeyOperation::VerifyHmac), parsed, request, render).await?,
        batch,
    ))
}

fn hash(name: &str) -> Result<HashFunction, VaultError> {
    hash_function(name)
        .ok_or_else(|| VaultError::invalid(format!("unsupported algorithm {name:?}")))
}

fn input(item: &Fields<'_>) -> Result<Vec<u8>, VaultError> {
    if item.has("input") {
        item.bytes("input")
    } else {
        Err(VaultError::invalid("missing input for HMAC"))
    }
}
