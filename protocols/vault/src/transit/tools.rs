//! Hashes and random bytes, which need no key.

use crypto::SecretBytes;
use gateway::requests::{DrawRandom, Hash};
use model_types::HashFunction;
use model_types::limits::RANDOM_MAX;

use crate::call::{Call, HandlerResult};
use crate::error::VaultError;
use crate::reply::{Datum, Object, Reply, plain};

const HASHES: [(&str, HashFunction); 9] = [
    ("sha1", HashFunction::Sha1),
    ("sha2-224", HashFunction::Sha224),
    ("sha2-256", HashFunction::Sha256),
    ("sha2-384", HashFunction::Sha384),
    ("sha2-512", HashFunction::Sha512),
    ("sha3-224", HashFunction::Sha3_224),
    ("sha3-256", HashFunction::Sha3_256),
    ("sha3-384", HashFunction::Sha3_384),
    ("sha3-512", HashFunction::Sha3_512),
];

pub(super) fn hash_function(name: &str) -> Option<HashFunction> {
    HASHES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
}

pub(crate) async fn hash(call: &Call<'_>) -> HandlerResult {
    if !call.fields.has("input") {
        return Err(VaultError::invalid("input missing"));
    }
    let message = call.fields.bytes("input")?;
    let encode = format(call, "hex")?;
    let in_body = call.fields.optional_text("algorithm")?;
    let name = call.parameter(0).or(in_body.as_deref()).unwrap_or("sha2-256");
    let algorithm = hash_function(name).filter(|function| *function != HashFunction::Sha1);
    let algorithm =
        algorithm.ok_or_else(|| VaultError::invalid(format!("unsupported algorithm {name}")))?;
    let sum =
        SecretBytes::from_zeroizing(call.dispatch(&Hash { algorithm, message }).await?.into());
    Ok(Reply::data(Object::default().with_datum("sum", encode(&sum))))
}

pub(crate) async fn random(call: &Call<'_>) -> HandlerResult {
    // The path is `random/<bytes>`, `random/<source>` or `random/<source>/<bytes>`.
    let in_body = call.fields.text("source")?;
    let (source, in_path) = match (call.parameter(0), call.parameter(1)) {
        (Some(bytes), None) if bytes.parse::<i64>().is_ok() => (&*in_body, Some(bytes)),
        (source, bytes) => (source.unwrap_or(&in_body), bytes),
    };
    if !matches!(source, "" | "platform" | "seal" | "all") {
        return Err(VaultError::invalid(format!(
            "unsupported entropy source {source:?}; must be \"platform\", \"seal\" or \"all\""
        )));
    }
    let bytes = match in_path {
        Some(text) => text.parse().ok(),
        None => Some(call.fields.integer("bytes")?.unwrap_or(32)),
    };
    let bytes = bytes
        .filter(|count| (1..=RANDOM_MAX.into()).contains(count))
        .and_then(|count: i64| usize::try_from(count).ok());
    let bytes = bytes
        .ok_or_else(|| VaultError::invalid(format!("\"bytes\" must be from 1 to {RANDOM_MAX}")))?;
    let encode = format(call, "base64")?;
    let random = plain(Some(call.dispatch(&DrawRandom { bytes, recipient: None }).await?))?;
    Ok(Reply::data(Object::default().with_datum("random_bytes", encode(&random))))
}

/// Reads the field `format`.
fn format(call: &Call<'_>, default: &str) -> Result<fn(&SecretBytes) -> Datum, VaultError> {
    match call.fields.optional_text("format")?.as_deref().unwrap_or(default) {
        "hex" => Ok(Datum::hex),
        "base64" => Ok(Datum::base64),
        other => Err(VaultError::invalid(format!(
            "unsupported encoding format {other:?}; must be \"hex\" or \"base64\""
        ))),
    }
}
