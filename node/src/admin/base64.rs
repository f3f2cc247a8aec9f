//! Encodes and decodes the base64 fields of admin socket messages.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use trust::Operators;

use super::error::AdminError;

pub(crate) fn encode(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

pub(crate) fn decode(text: &str) -> Result<Vec<u8>, AdminError> {
    Ok(STANDARD.decode(text)?)
}

pub(crate) fn operators(keys: &[String], threshold: u16) -> Result<Operators, AdminError> {
    let key = |text: &String| {
        let wrong_length = |_| AdminError::new("an operator key must be 32 bytes");
        decode(text)?.try_into().map_err(wrong_length)
    };
    Ok(Operators { keys: keys.iter().map(key).collect::<Result<_, _>>()?, threshold })
}

/// Decodes base64 signatures and concatenates them.
pub(crate) fn signatures(texts: &[String]) -> Result<Vec<u8>, AdminError> {
    Ok(texts.iter().map(|text| decode(text)).collect::<Result<Vec<_>, _>>()?.concat())
}
