//! Encodes messages between nodes as `MessagePack` with named fields.
//!
//! Nodes of different releases communicate during an upgrade. A new field is omitted when it has
//! its default. An unknown field is ignored in a response but rejected in a request, so that a
//! leader never executes only part of a request.

#[cfg(test)]
mod decoder_tests;

use std::io::{self, Write};

use rmp_serde::config::BytesMode;
use rmp_serde::decode::ReadRefReader;
use rmp_serde::{Deserializer, Serializer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

pub(crate) type DecodeError = rmp_serde::decode::Error;

/// The deepest nesting of arrays and maps that is decoded. Without a limit the stack could overflow.
const DEPTH_MAX: usize = 64;

/// An encoded message. It may contain a plaintext or a credential, so it is zeroized on drop.
pub type Encoded = Zeroizing<Vec<u8>>;

pub(crate) fn encode(value: &impl Serialize) -> Encoded {
    let mut size = ByteCounter(0);
    write(value, &mut size);
    // Allocate the exact size, because a growing buffer would leave copies of secrets in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(size.0));
    write(value, &mut *bytes);
    bytes
}

/// Encodes two values, one after the other, into one buffer.
pub(crate) fn encode_pair(head: &impl Serialize, value: &impl Serialize) -> Encoded {
    let mut size = ByteCounter(0);
    write(head, &mut size);
    write(value, &mut size);
    let mut bytes = Zeroizing::new(Vec::with_capacity(size.0));
    write(head, &mut *bytes);
    write(value, &mut *bytes);
    bytes
}

/// Reads consecutive values from a slice. It has no buffer, so it leaves no copies of secrets.
pub struct Decoder<'a>(Deserializer<ReadRefReader<'a, [u8]>>);

impl<'a> Decoder<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        let mut deserializer = Deserializer::from_read_ref(bytes);
        // Add one, because `rmp-serde` rejects nesting that reaches its depth limit.
        deserializer.set_max_depth(DEPTH_MAX + 1);
        Self(deserializer)
    }

    pub(crate) fn read<T: DeserializeOwned>(&mut self) -> Result<T, DecodeError> {
        T::deserialize(&mut self.0)
    }
}

impl std::fmt::Debug for Decoder<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoder").finish_non_exhaustive()
    }
}

#[cfg(test)]
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Decoder::new(bytes).read()
}

fn write(value: &impl Serialize, to: &mut impl Write) {
    let mut serializer = Serializer::new(to).with_struct_map().with_bytes(BytesMode::ForceAll);
    value.serialize(&mut serializer).expect("serializing a message to memory cannot fail");
}

/// A writer that only counts bytes.
struct ByteCounter(usize);

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize, PartialEq, Serialize)]
    struct Before {
        bytes: Vec<u8>,
    }

    #[derive(Debug, Deserialize, PartialEq, Serialize)]
    #[serde(deny_unknown_fields)]
    struct After {
        bytes: Vec<u8>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        more: Option<u64>,
    }

    #[test]
    fn added_fields_are_compatible_between_releases() {
        let before = Before { bytes: vec![200; 100] };
        let encoded = encode(&before);
        assert_eq!(encoded.len(), encoded.capacity(), "the buffer must have the exact size");
        assert!(encoded.len() < 120, "bytes must be encoded as binary: {}", encoded.len());
        let read: After = decode(&encoded).unwrap();
        assert_eq!(read, After { bytes: before.bytes.clone(), more: None });
        assert_eq!(decode::<Before>(&encode(&read)).unwrap(), before);
        let more = After { more: Some(1), ..read };
        assert_eq!(
            decode::<Before>(&encode(&more)).unwrap(),
            before,
            "unknown fields must be ignored"
        );
    }

    #[test]
    fn two_values_decode_in_order() {
        let encoded = encode_pair(&("head", 5), &Before { bytes: vec![1] });
        let mut decoder = Decoder::new(&encoded);
        let head = decoder.read::<(String, u8)>().unwrap();
        assert_eq!(head, ("head".to_owned(), 5));
        assert_eq!(decoder.read::<Before>().unwrap(), Before { bytes: vec![1] });
        for cut in 0..encoded.len() {
            let mut decoder = Decoder::new(&encoded[..cut]);
            let read = decoder.read::<(String, u8)>();
            assert!(read.is_err() || decoder.read::<Before>().is_err(), "cut at {cut}");
        }
    }
}
