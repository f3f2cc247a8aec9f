//! How requests and answers are encoded between members: `MessagePack`, with the names of fields.
//!
//! Members of different releases talk while a cluster is upgraded. A field that is new is left out where it
//! says nothing, ignored in an answer, and refused in a request, before anything is done: a leader must not
//! do half of what was asked.

mod reader;

use std::io::{self, Write};

use rmp_serde::Serializer;
use rmp_serde::config::BytesMode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use self::reader::Reader;
pub(crate) use self::reader::Unreadable;

/// Bytes that may hold a plaintext or a credential: wiped when they have been sent.
pub type Encoded = Zeroizing<Vec<u8>>;

pub(crate) fn encode(value: &impl Serialize) -> Encoded {
    let mut size = Counter(0);
    write(value, &mut size);
    // Reserved at once: a buffer that grows leaves a copy behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(size.0));
    write(value, &mut *bytes);
    bytes
}

/// The same with a head before it, which is read first.
pub(crate) fn encode_with_head(head: &impl Serialize, value: &impl Serialize) -> Encoded {
    let mut size = Counter(0);
    write(head, &mut size);
    write(value, &mut size);
    let mut bytes = Zeroizing::new(Vec::with_capacity(size.0));
    write(head, &mut *bytes);
    write(value, &mut *bytes);
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Unreadable> {
    Reader::new(bytes).value()
}

/// The head, and what follows it.
pub(crate) fn decode_head<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Unreadable> {
    let mut reader = Reader::new(bytes);
    Ok((reader.value()?, reader.rest()))
}

fn write(value: &impl Serialize, to: &mut impl Write) {
    let mut serializer = Serializer::new(to).with_struct_map().with_bytes(BytesMode::ForceAll);
    value.serialize(&mut serializer).expect("it is plain data, written to memory");
}

/// Counts what is written to it.
struct Counter(usize);

impl Write for Counter {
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
    fn members_of_two_releases_understand_each_other() {
        let before = Before { bytes: vec![200; 100] };
        let encoded = encode(&before);
        assert_eq!(encoded.len(), encoded.capacity(), "it was reserved at once");
        assert!(encoded.len() < 120, "bytes are bytes: {}", encoded.len());
        let read: After = decode(&encoded).unwrap();
        assert_eq!(read, After { bytes: before.bytes.clone(), more: None });
        assert_eq!(decode::<Before>(&encode(&read)).unwrap(), before);
        let more = After { more: Some(1), ..read };
        assert_eq!(decode::<Before>(&encode(&more)).unwrap(), before, "an answer says more");
    }

    #[test]
    fn a_head_is_read_first() {
        let encoded = encode_with_head(&("head", 5), &Before { bytes: vec![1] });
        let (head, rest) = decode_head::<(String, u8)>(&encoded).unwrap();
        assert_eq!(head, ("head".to_owned(), 5));
        assert_eq!(decode::<Before>(rest).unwrap(), Before { bytes: vec![1] });
        for cut in 0..encoded.len() {
            let read = decode_head::<(String, u8)>(&encoded[..cut]);
            assert!(read.is_err() || decode::<Before>(read.unwrap().1).is_err(), "cut at {cut}");
        }
    }
}
