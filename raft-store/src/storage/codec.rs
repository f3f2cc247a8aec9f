//! Encodes Raft messages and stored values as a version byte followed by postcard.
//!
//! Decoding rejects unknown versions and trailing bytes, so that a value is not misread as another
//! type.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The version byte that starts every encoded value.
pub(crate) const FORMAT: u8 = 1;

pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    postcard::to_extend(value, &mut bytes).expect("writing to memory does not fail");
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    let invalid = |description: String| io::Error::new(io::ErrorKind::InvalidData, description);
    let Some((&format, body)) = bytes.split_first() else {
        return Err(invalid("the input is empty".into()));
    };
    if format != FORMAT {
        return Err(invalid(format!("format {format} is unknown, this program reads {FORMAT}")));
    }
    let (value, rest) =
        postcard::take_from_bytes(body).map_err(|error| invalid(error.to_string()))?;
    if rest.is_empty() { Ok(value) } else { Err(invalid("unexpected trailing bytes".into())) }
}
