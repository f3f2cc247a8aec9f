//! Signatures, MACs and hashes.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gateway::asks::{Hash, Mac, Sign, Verify, VerifyMac};
use gateway::{Edge, MacItem, Services, SignItem, Signable, Used, VerifyItem, VerifyMacItem};
use model_types::{Encoding, HashAlgorithm, Version};
use wire::PLAINTEXT_MAX;

use crate::answer::Answer;
use crate::batch::Items;
use crate::call::Call;
use crate::problem::Refusal;
use crate::reply::Reply;
use crate::uses::limit;

pub(crate) async fn sign(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.key_name()?;
    let Items { items, form } = Items::read(&call, signed)?;
    let ask = Sign { name, items };
    let results = edge.ask(&call.request, &ask).await?;
    let results =
        results.into_iter().zip(&ask.items).map(|(used, item)| Ok((used?, item.encoding)));
    let signature = |(used, encoding): (Used, _)| wire::Signature {
        signature: alphabet(encoding).encode(used.bytes),
        key: used.key,
        version: used.version.0,
        scheme: used.scheme.expect("a signature has a scheme").into(),
    };
    form.json(results.collect(), signature, &call)
}

pub(crate) async fn verify(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.key_name()?;
    let Items { items, form } = Items::read(&call, |item: wire::Verify, at| {
        let wire::Verify { message, digest, scheme, encoding, context, .. } = item;
        let signature = alphabet(encoding).decode(&item.signature).map_err(|_| {
            Refusal::malformed(format!(
                "`{at}signature` is standard base64; for `jws`, base64url without padding"
            ))
        })?;
        Ok(VerifyItem {
            signed: signed(
                wire::Sign { message, digest, scheme, encoding, context }.with_version(None),
                at,
            )?,
            signature,
            version: item.version.map(Version),
            accept_compromised: item.accept_compromised,
        })
    })?;
    form.json(edge.ask(&call.request, &Verify { name, items }).await?, verified, &call)
}

fn signed(item: wire::SignRequest, at: &str) -> Result<SignItem, Refusal> {
    let what = match (item.message, item.digest) {
        (Some(message), None) => {
            limit(at, "message", message.0.len(), PLAINTEXT_MAX)?;
            Signable::Message(message.0)
        }
        (None, Some(digest)) => Signable::Digest(digest.0),
        (None, None) | (Some(_), Some(_)) => {
            return Err(Refusal::malformed(format!(
                "expected one of `{at}message` and `{at}digest`"
            )));
        }
    };
    Ok(SignItem {
        what,
        scheme: item.scheme,
        encoding: item.encoding,
        context: item.context.0,
        version: item.version.map(Version),
    })
}

fn alphabet(encoding: Option<Encoding>) -> &'static impl Engine {
    if encoding == Some(Encoding::Jws) { &URL_SAFE_NO_PAD } else { &STANDARD }
}

fn verified(Used { is_invalid, is_compromised, key, version, .. }: Used) -> wire::Verified {
    let valid = !is_invalid;
    wire::Verified { valid, key, version: valid.then_some(version.0), compromised: is_compromised }
}

pub(crate) async fn mac(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.key_name()?;
    let Items { items, form } = Items::read(&call, |item: wire::MakeMac, at| {
        limit(at, "message", item.message.0.len(), PLAINTEXT_MAX)?;
        Ok(MacItem { message: item.message.0, version: item.version.map(Version) })
    })?;
    let mac =
        |Used { bytes, key, version, .. }| wire::Mac { mac: bytes.into(), key, version: version.0 };
    form.json(edge.ask(&call.request, &Mac { name, items }).await?, mac, &call)
}

pub(crate) async fn verify_mac(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.key_name()?;
    let Items { items, form } = Items::read(&call, |item: wire::VerifyMac, at| {
        let wire::VerifyMac { message, mac, version, accept_compromised } = item;
        limit(at, "message", message.0.len(), PLAINTEXT_MAX)?;
        Ok(VerifyMacItem {
            message: message.0,
            mac: mac.0,
            version: version.map(Version),
            accept_compromised,
        })
    })?;
    form.json(edge.ask(&call.request, &VerifyMac { name, items }).await?, verified, &call)
}

pub(crate) async fn hash(edge: Edge<Services>, call: Call) -> Answer {
    let wire::HashRequest { message, algorithm } = call.json()?;
    let ask = Hash { algorithm: algorithm.unwrap_or(HashAlgorithm::Sha256), message: message.0 };
    Reply::json(&wire::Digest { digest: edge.ask(&call.request, &ask).await?.into() })
}
