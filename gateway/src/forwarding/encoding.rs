//! Encodes messages between nodes as `MessagePack` with named fields.
//!
//! Nodes of different releases communicate during an upgrade. A new field is omitted when it has
//! its default. An unknown field is ignored in a response but rejected in a request, so that a
//! leader never executes only part of a request.

mod decoder;
#[cfg(test)]
mod decoder_tests;

use std::io::{self, Write};

use rmp_serde::Serializer;
use rmp_serde::config::{BytesMode, DefaultConfig, StructMapConfig};
use serde::Serialize;
use zeroize::Zeroizing;

pub(crate) use self::decoder::{DecodeError, Decoder, expected};

const INFALLIBLE: &str = "serializing a message to memory cannot fail";
/// Most messages fit in this many bytes.
const INITIAL_CAPACITY: usize = 512;

/// An encoded message. It may contain a plaintext or a credential, so it is zeroized on drop.
pub(crate) type Encoded = Zeroizing<Vec<u8>>;

pub(crate) fn encode(value: &impl Serialize) -> Encoded {
    encode_with(&|encoder| encoder.write(value))
}

/// Encodes what `write` writes. If that does not fit, it is called again with a buffer of the right
/// size, because a growing buffer would leave copies of secrets in memory.
pub(crate) fn encode_with(write: &dyn Fn(&mut Encoder)) -> Encoded {
    let run = |capacity: usize| {
        let bytes = Zeroizing::new(Vec::with_capacity(capacity));
        let serializer = Serializer::new(Output { length: 0, bytes });
        let mut encoder = Encoder(serializer.with_struct_map().with_bytes(BytesMode::ForceAll));
        write(&mut encoder);
        encoder.0.into_inner()
    };
    let Output { length, bytes } = run(INITIAL_CAPACITY);
    if bytes.len() == length { bytes } else { run(length).bytes }
}

/// Writes consecutive values.
pub(crate) struct Encoder(Serializer<Output, StructMapConfig<DefaultConfig>>);

impl Encoder {
    pub(crate) fn write(&mut self, value: &impl Serialize) {
        value.serialize(&mut self.0).expect(INFALLIBLE);
    }

    /// Writes the name of an enum's variant. Its content must follow.
    pub(crate) fn variant(&mut self, name: &str) {
        rmp::encode::write_map_len(self.0.get_mut(), 1).expect(INFALLIBLE);
        self.write(&name);
    }

    pub(crate) fn binary(&mut self, bytes: &[u8]) {
        rmp::encode::write_bin(self.0.get_mut(), bytes).expect(INFALLIBLE);
    }

    /// Writes the header of an array. Its elements must follow.
    pub(crate) fn array(&mut self, length: u32) {
        rmp::encode::write_array_len(self.0.get_mut(), length).expect(INFALLIBLE);
    }
}

/// Counts bytes, and keeps them for as long as they fit in the buffer.
struct Output {
    length: usize,
    bytes: Encoded,
}

impl Write for Output {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.length += bytes.len();
        if self.length <= self.bytes.capacity() {
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Encodes two values, one after the other, into one buffer.
#[cfg(test)]
pub(crate) fn encode_pair(head: &impl Serialize, value: &impl Serialize) -> Encoded {
    encode_with(&|encoder| {
        encoder.write(head);
        encoder.write(value);
    })
}

#[cfg(test)]
pub(crate) fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Decoder::new(bytes).read()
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
    fn a_message_of_any_size_is_complete_and_its_buffer_never_grows() {
        for size in 0..2 * INITIAL_CAPACITY {
            let message = After { bytes: vec![200; size], more: Some(7) };
            let encoded = encode(&message);
            assert_eq!(encoded.capacity(), encoded.len().max(INITIAL_CAPACITY));
            assert_eq!(decode::<After>(&encoded).unwrap(), message);
        }
    }

    #[test]
    fn added_fields_are_compatible_between_releases() {
        let before = Before { bytes: vec![200; 100] };
        let encoded = encode(&before);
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
