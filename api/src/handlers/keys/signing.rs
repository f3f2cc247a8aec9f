//! Handlers for signatures, MACs and hashes.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gateway::requests::{Hash, Mac, Sign, Verify, VerifyMac};
use gateway::{
    Dispatcher, MacItem, OperationResult, Services, SignItem, Signable, VerifyItem, VerifyMacItem,
};
use model_types::{Encoding, HashAlgorithm, Version};
use wire::PLAINTEXT_MAX;

use crate::handlers::keys::encryption::check_size;
use crate::parse::batch::BatchItems;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn sign(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, to_sign_item)?;
    let request = Sign { name, items };
    let results = dispatcher.dispatch(&call.request, &request).await?;
    let results =
        results.into_iter().zip(&request.items).map(|(result, item)| Ok((result?, item.encoding)));
    let signature = |(result, encoding): (OperationResult, _)| wire::Signature {
        signature: alphabet(encoding).encode(result.bytes),
        key: result.key,
        version: result.version.0,
        scheme: result.scheme.expect("a signature has a scheme").into(),
        public_key: Some(wire::Bytes64(result.public_key)).filter(|it| !it.is_empty()),
    };
    form.json(results.collect(), signature, &call)
}

pub(crate) async fn verify(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, |item: wire::Verify, prefix| {
        let wire::Verify { message, digest, scheme, encoding, context, salt_length, .. } = item;
        let signature = alphabet(encoding).decode(&item.signature).map_err(|_| {
            ApiError::malformed(format!(
                "`{prefix}signature` must be standard base64 or, for `jws`, base64url without padding"
            ))
        })?;
        let signed =
            wire::Sign { message, digest, scheme, encoding, context, version: None, salt_length };
        Ok(VerifyItem {
            signed: to_sign_item(signed, prefix)?,
            signature,
            version: item.version.map(Version),
            accept_compromised: item.accept_compromised,
        })
    })?;
    form.json(
        dispatcher.dispatch(&call.request, &Verify { name, items }).await?,
        to_verification,
        &call,
    )
}

fn to_sign_item(item: wire::Sign, prefix: &str) -> Result<SignItem, ApiError> {
    let input = match (item.message, item.digest) {
        (Some(message), None) => {
            check_size(prefix, "message", message.0.len(), PLAINTEXT_MAX)?;
            Signable::Message(message.0)
        }
        (None, Some(digest)) => Signable::Digest(digest.0),
        (None, None) | (Some(_), Some(_)) => {
            return Err(ApiError::malformed(format!(
                "expected one of `{prefix}message` and `{prefix}digest`"
            )));
        }
    };
    Ok(SignItem {
        what: input,
        scheme: item.scheme,
        encoding: item.encoding,
        context: item.context.0,
        salt_length: item.salt_length,
        version: item.version.map(Version),
        hash: None,
    })
}

fn alphabet(encoding: Option<Encoding>) -> &'static impl Engine {
    if encoding == Some(Encoding::Jws) { &URL_SAFE_NO_PAD } else { &STANDARD }
}

fn to_verification(
    OperationResult { is_invalid, is_compromised, key, version, .. }: OperationResult,
) -> wire::Verified {
    let valid = !is_invalid;
    wire::Verified { valid, key, version: valid.then_some(version.0), compromised: is_compromised }
}

pub(crate) async fn mac(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, |item: wire::MakeMac, prefix| {
        check_size(prefix, "message", item.message.0.len(), PLAINTEXT_MAX)?;
        Ok(MacItem {
            message: item.message.0,
            version: item.version.map(Version),
            algorithm: None,
            transit_hash: None,
        })
    })?;
    let mac = |OperationResult { bytes, key, version, .. }| wire::Mac {
        mac: bytes.into(),
        key,
        version: version.0,
    };
    form.json(dispatcher.dispatch(&call.request, &Mac { name, items }).await?, mac, &call)
}

pub(crate) async fn verify_mac(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let BatchItems { items, form } = BatchItems::read(&call, |item: wire::VerifyMac, prefix| {
        let wire::VerifyMac { message, mac, version, accept_compromised } = item;
        check_size(prefix, "message", message.0.len(), PLAINTEXT_MAX)?;
        Ok(VerifyMacItem {
            message: message.0,
            mac: mac.0,
            algorithm: None,
            version: version.map(Version),
            accept_compromised,
            transit_hash: None,
        })
    })?;
    form.json(
        dispatcher.dispatch(&call.request, &VerifyMac { name, items }).await?,
        to_verification,
        &call,
    )
}

pub(crate) async fn hash(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::HashRequest { message, algorithm } = call.json()?;
    let request = Hash {
        algorithm: algorithm.unwrap_or(HashAlgorithm::Sha256).function(),
        message: message.0,
    };
    Reply::json(&wire::Digest {
        digest: dispatcher.dispatch(&call.request, &request).await?.into(),
    })
}
