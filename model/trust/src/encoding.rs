//! The encoding of statements, records and commands: a format byte followed by postcard.
//!
//! Unknown formats and trailing bytes are rejected, so that data is never misinterpreted.

use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// The version byte that starts every encoded value. There is only one version so far.
const FORMAT: u8 = 1;

/// Why bytes could not be decoded.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum RecordDecodeError {
    #[error("there are no bytes")]
    Empty,
    #[error("format {found} is unknown, this program reads format {FORMAT}")]
    Format { found: u8 },
    #[error("the bytes do not parse: {0}")]
    Malformed(String),
    #[error("{0} bytes follow the end")]
    Trailing(usize),
}

/// Encodes a value as a format byte followed by postcard.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    postcard::to_extend(value, &mut bytes).expect("writing to memory does not fail");
    bytes
}

/// Decodes the output of [`encode`], rejecting unknown formats and trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, RecordDecodeError> {
    let (value, rest) = decode_first(bytes)?;
    if rest.is_empty() { Ok(value) } else { Err(RecordDecodeError::Trailing(rest.len())) }
}

/// Decodes one value and returns it with the remaining bytes.
pub fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), RecordDecodeError> {
    let (format, body) = bytes.split_first().ok_or(RecordDecodeError::Empty)?;
    if *format != FORMAT {
        return Err(RecordDecodeError::Format { found: *format });
    }
    postcard::take_from_bytes(body).map_err(|error| RecordDecodeError::Malformed(error.to_string()))
}
