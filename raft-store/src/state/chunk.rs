//! A chunk of sorted records held in memory. It is parsed once, so that each lookup is a binary
//! search.

use std::io;
use std::ops::Range;

use crate::snapshots::{CHUNK_RECORDS, records};

#[derive(Debug)]
pub(super) struct ParsedChunk {
    body: Vec<u8>,
    /// The byte ranges of each record's key and value within `body`.
    spans: Vec<[Range<usize>; 2]>,
}

impl ParsedChunk {
    pub(super) fn parse(body: Vec<u8>) -> io::Result<Self> {
        let span = |part: &[u8]| {
            let start = part.as_ptr().addr() - body.as_ptr().addr();
            start..start + part.len()
        };
        let mut spans = Vec::with_capacity(CHUNK_RECORDS);
        for record in records(&body) {
            let (name, value) = record?;
            spans.push([span(name), span(value)]);
        }
        Ok(Self { body, spans })
    }

    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns the key and the value of the record at `position`.
    pub(super) fn record(&self, position: usize) -> (&[u8], &[u8]) {
        let [name, value] = &self.spans[position];
        (self.at(name), self.at(value))
    }

    /// Counts the records whose keys are lower than `key`.
    pub(super) fn count_before(&self, key: &[u8]) -> usize {
        self.spans.partition_point(|[name, _]| self.at(name) < key)
    }

    /// Looks up `key`, and returns the record's position in the chunk and its value.
    pub(super) fn find(&self, key: &[u8]) -> Option<(u64, &[u8])> {
        let number = self.spans.binary_search_by(|[name, _]| self.at(name).cmp(key)).ok()?;
        Some((number as u64, self.at(&self.spans[number][1])))
    }

    fn at(&self, span: &Range<usize>) -> &[u8] {
        &self.body[span.clone()]
    }
}

#[cfg(test)]
mod tests {
    use super::ParsedChunk;
    use crate::storage::codec::encode;

    #[test]
    fn lookup_finds_only_stored_keys() {
        let stored: Vec<_> =
            (0..64_u8).map(|n| (vec![1, 2 * n], vec![n; 3 * usize::from(n)])).collect();
        let body = encode(&stored);
        let chunk = ParsedChunk::parse(body.clone()).unwrap();
        for (number, (name, value)) in (0..).zip(&stored) {
            assert_eq!(chunk.find(name), Some((number, &value[..])));
            assert_eq!(chunk.find(&[1, name[1] + 1]), None);
        }
        assert_eq!(chunk.find(&[1]), None);
        let records = (0..chunk.len()).map(|position| chunk.record(position));
        assert!(records.eq(stored.iter().map(|(name, value)| (&name[..], &value[..]))));
        assert!(ParsedChunk::parse(body[..body.len() - 1].to_vec()).is_err());
    }
}
