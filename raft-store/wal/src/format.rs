//! The segment file format: a 128-byte header, followed by records aligned to 8 bytes.
//!
//! A record is `length u32 | crc32c u32 | kind u8 | flag u8 | zero [6] | index u64 | term u64 |
//! synced_upto u64 | payload | zero padding`, little-endian. The checksum also covers the segment's
//! salt and the record's offset, so that stale data in a recycled segment and misdirected writes
//! are rejected.

use crate::entry::LogOwner;

pub(crate) const VERSION: u32 = 1;
pub(crate) const HEADER_BYTES: usize = 128;
pub(crate) const RECORD_HEAD_BYTES: usize = 40;
pub(crate) const END_BYTES: u64 = RECORD_HEAD_BYTES as u64;

const MAGIC: [u8; 8] = *b"STRMWAL\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    pub(crate) identity: LogOwner,
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    /// The size of the segment file when it was created. If the file is now shorter, it has lost
    /// data.
    pub(crate) bytes: u64,
    /// Whether the file was newly zero-filled, as opposed to recycled from an old segment.
    pub(crate) fresh: bool,
}

/// An error from decoding a segment file's header or the tail marker, the file that records how far
/// the log is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderError {
    Damaged(&'static str),
    Newer(u32),
}

impl SegmentHeader {
    pub(crate) fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[16..32].copy_from_slice(&self.identity.cluster);
        bytes[32..40].copy_from_slice(&self.identity.node.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.salt.to_le_bytes());
        bytes[56..64].copy_from_slice(&self.bytes.to_le_bytes());
        bytes[64] = u8::from(self.fresh);
        write_checksum(&mut bytes);
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, HeaderError> {
        let bytes =
            bytes.get(..HEADER_BYTES).ok_or(HeaderError::Damaged("the header is cut off"))?;
        verify_header(bytes, MAGIC)?;
        Ok(Self {
            identity: identity_at(bytes, 16),
            sequence: u64_at(bytes, 40),
            salt: u64_at(bytes, 48),
            bytes: u64_at(bytes, 56),
            fresh: bytes[64] == 1,
        })
    }
}

/// Computes the checksum of an encoded segment header or tail marker (the log's saved end position)
/// and stores it in bytes 12..16. That location is the same in every version of the file format.
pub(crate) fn write_checksum(bytes: &mut [u8]) {
    bytes[12..16].fill(0);
    let crc = crc32c::crc32c(bytes);
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
}

pub(crate) fn verify_header(bytes: &[u8], magic: [u8; 8]) -> Result<(), HeaderError> {
    if bytes[..8] != magic {
        return Err(HeaderError::Damaged("the magic number is wrong"));
    }
    let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &[0; 4]);
    if crc32c::crc32c_append(crc, &bytes[16..]) != u32_at(bytes, 12) {
        return Err(HeaderError::Damaged("the checksum of the header is wrong"));
    }
    match u32_at(bytes, 8) {
        VERSION => Ok(()),
        newer => Err(HeaderError::Newer(newer)),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordKind {
    /// The first record of every segment. It repeats the log's metadata, so that older segments can
    /// be deleted.
    State = 1,
    Entry = 2,
    /// A saved Raft vote. The record's `index` field holds the vote's sequence number.
    Vote = 3,
    Committed = 4,
    /// A log truncation. `index` and `term` identify the last entry kept; if `flag` is set, none is
    /// kept.
    Truncate = 5,
    Purged = 6,
    /// The last record of every segment except the newest.
    End = 7,
}

impl RecordKind {
    fn from_byte(byte: u8) -> Option<Self> {
        [
            Self::State,
            Self::Entry,
            Self::Vote,
            Self::Committed,
            Self::Truncate,
            Self::Purged,
            Self::End,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    pub(crate) kind: RecordKind,
    pub(crate) flag: bool,
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// When the record was written, everything in this segment below this offset was durable.
    pub(crate) synced_upto: u64,
    pub(crate) payload: &'a [u8],
}

pub(crate) const fn record_bytes(payload: usize) -> usize {
    (RECORD_HEAD_BYTES + payload).next_multiple_of(8)
}

impl<'a> Record<'a> {
    pub(crate) fn bytes(&self) -> usize {
        record_bytes(self.payload.len())
    }

    pub(crate) fn encode(&self, salt: u64, offset: u64, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        let length = u32::try_from(self.payload.len()).expect("`Log` limits the payload size");
        buffer.extend_from_slice(&length.to_le_bytes());
        buffer.extend_from_slice(&[0; 4]);
        buffer.extend_from_slice(&[self.kind as u8, u8::from(self.flag), 0, 0, 0, 0, 0, 0]);
        buffer.extend_from_slice(&self.index.to_le_bytes());
        buffer.extend_from_slice(&self.term.to_le_bytes());
        buffer.extend_from_slice(&self.synced_upto.to_le_bytes());
        buffer.extend_from_slice(self.payload);
        buffer.resize(start + self.bytes(), 0);
        let crc = checksum(salt, offset, &buffer[start..]);
        buffer[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
    }

    /// Decodes the record at the start of `bytes`, which begin at `offset` of a segment. `None` if
    /// there is no valid record.
    pub(crate) fn decode(salt: u64, offset: u64, bytes: &'a [u8]) -> Option<Self> {
        let head = bytes.get(..RECORD_HEAD_BYTES)?;
        let kind = RecordKind::from_byte(head[8])?;
        // Reject index `u64::MAX` too: no real log reaches it, and the next index would overflow.
        if head[9] > 1 || head[10..16] != [0; 6] || u64_at(head, 16) == u64::MAX {
            return None;
        }
        // A file is never synced beyond the record being written. Recovery tries every offset of a
        // recycled segment, where an old record's index and term can look like a length and a kind.
        // Without this test, it would compute a checksum of megabytes for each of them.
        if u64_at(head, 32) > offset {
            return None;
        }
        let length = u32_at(head, 0) as usize;
        let record = bytes.get(..record_bytes(length))?;
        if checksum(salt, offset, record) != u32_at(head, 4) {
            return None;
        }
        Some(Self {
            kind,
            flag: head[9] == 1,
            index: u64_at(head, 16),
            term: u64_at(head, 24),
            synced_upto: u64_at(head, 32),
            payload: &record[RECORD_HEAD_BYTES..RECORD_HEAD_BYTES + length],
        })
    }
}

fn checksum(salt: u64, offset: u64, record: &[u8]) -> u32 {
    let mut location = [0; 20];
    location[..8].copy_from_slice(&salt.to_le_bytes());
    location[8..16].copy_from_slice(&offset.to_le_bytes());
    location[16..].copy_from_slice(&record[..4]);
    crc32c::crc32c_append(crc32c::crc32c(&location), &record[8..])
}

pub(crate) fn identity_at(bytes: &[u8], at: usize) -> LogOwner {
    let cluster = bytes[at..at + 16].try_into().expect("sixteen bytes");
    LogOwner { cluster, node: u64_at(bytes, at + 16) }
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

/// Reads a counter, rejecting implausibly large values that could overflow when incremented.
pub(crate) fn counter_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64_at(bytes, at)).filter(|count| *count < 1 << 63)
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_is_valid_only_at_its_offset_and_with_its_salt() {
        let record = Record {
            kind: RecordKind::Entry,
            flag: false,
            index: 7,
            term: 3,
            synced_upto: 168,
            payload: b"hello",
        };
        let mut bytes = Vec::new();
        record.encode(99, 168, &mut bytes);
        assert_eq!(bytes.len(), 48);
        assert_eq!(Record::decode(99, 168, &bytes), Some(record));
        assert_eq!(Record::decode(98, 168, &bytes), None);
        assert_eq!(Record::decode(99, 176, &bytes), None);
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Record::decode(99, 168, &bytes), None, "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    /// Pins the bytes of version 1 of the log's file format, which all later releases must be able
    /// to read.
    #[test]
    fn the_bytes_of_version_1_stay_as_they_are() {
        let identity = LogOwner { cluster: *b"0123456789abcdef", node: 5 };
        let header = SegmentHeader { identity, sequence: 2, salt: 3, bytes: 4096, fresh: true };
        let bytes = header.encode();
        assert_eq!(SegmentHeader::decode(&bytes), Ok(header));
        assert_eq!(crc32c::crc32c(&bytes), GOLDEN_HEADER, "{:#x}", crc32c::crc32c(&bytes));
        let mut newer = bytes;
        newer[8] = 2;
        write_checksum(&mut newer);
        assert_eq!(SegmentHeader::decode(&newer), Err(HeaderError::Newer(2)));

        let record = Record {
            kind: RecordKind::Truncate,
            flag: true,
            index: 1,
            term: 2,
            synced_upto: 3,
            payload: b"golden",
        };
        let mut bytes = Vec::new();
        record.encode(1, 2, &mut bytes);
        assert_eq!(crc32c::crc32c(&bytes), GOLDEN_RECORD, "{:#x}", crc32c::crc32c(&bytes));
    }

    const GOLDEN_HEADER: u32 = 0x7d68_31b2;
    const GOLDEN_RECORD: u32 = 0xf36c_30a9;

    #[test]
    fn a_record_cannot_claim_a_sync_beyond_its_own_offset() {
        for (synced_upto, is_valid) in [(256, true), (264, false)] {
            let record = Record {
                kind: RecordKind::Entry,
                flag: false,
                index: 1,
                term: 1,
                synced_upto,
                payload: b"",
            };
            let mut bytes = Vec::new();
            record.encode(7, 256, &mut bytes);
            assert_eq!(Record::decode(7, 256, &bytes).is_some(), is_valid);
        }
    }
}
