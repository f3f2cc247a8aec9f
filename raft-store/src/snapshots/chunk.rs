//! The encoding of a chunk of sorted records, in snapshots and in sorted runs.

use std::io;

use serde::{Deserialize, Serialize, Serializer};

use crate::storage::codec::encode;
use crate::storage::files::corruption_error;

/// The number of records per chunk of a snapshot. Looking up one record reads its whole chunk.
pub(crate) const CHUNK_RECORDS: usize = 64;

/// An index entry with a chunk's first key and position, so that a lookup reads only that chunk.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ChunkLocation {
    pub(crate) first: Box<[u8]>,
    pub(crate) offset: u64,
    pub(crate) length: u32,
    /// The chunk's CRC-32C. Unlike a checksum stored with the chunk, it also reveals an older or
    /// misplaced chunk.
    pub(crate) checksum: u32,
    /// The number of records before the chunk.
    pub(crate) ordinal: u64,
}

/// Encodes keys and values as a chunk.
pub(crate) fn encode_chunk<T: AsRef<[u8]>>(records: &[(T, T)]) -> Vec<u8> {
    /// Has the same encoding as a sequence of `u8`, but is copied in one step.
    struct ByteString<'a>(&'a [u8]);
    impl Serialize for ByteString<'_> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_bytes(self.0)
        }
    }
    let records =
        records.iter().map(|(name, value)| (ByteString(name.as_ref()), ByteString(value.as_ref())));
    encode(&records.collect::<Vec<_>>())
}

/// Iterates over the keys and values in a postcard-encoded chunk without copying them.
pub(crate) fn records(body: &[u8]) -> RecordIter<'_> {
    let mut rest = body;
    let remaining = match take(&mut rest, 1) {
        Some([crate::storage::codec::FORMAT]) => take_length(&mut rest),
        _ => None,
    };
    RecordIter { rest, remaining }
}

pub(crate) struct RecordIter<'a> {
    rest: &'a [u8],
    /// The number of records left in the chunk, or `None` if the chunk is corrupt.
    remaining: Option<usize>,
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = io::Result<(&'a [u8], &'a [u8])>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.remaining == Some(0) && self.rest.is_empty() {
            return None;
        }
        let mut part = || {
            let length = take_length(&mut self.rest)?;
            take(&mut self.rest, length)
        };
        let record = self
            .remaining
            .filter(|remaining| *remaining > 0)
            .and_then(|_| Some((part()?, part()?)));
        self.remaining =
            record.and(self.remaining).map_or(Some(0), |remaining| Some(remaining - 1));
        if record.is_none() {
            self.rest = &[];
        }
        Some(record.ok_or_else(|| corruption_error("a chunk is malformed")))
    }
}

fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(count)?;
    *bytes = rest;
    Some(taken)
}

/// A varint as postcard writes it: seven bits per byte, lowest first.
fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    let mut length = 0;
    for shift in (0..=28).step_by(7) {
        let [byte] = take(bytes, 1)? else { return None };
        length |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(length);
        }
    }
    None
}
