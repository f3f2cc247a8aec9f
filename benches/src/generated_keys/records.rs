//! Computes the records of generated keys as they are read, because they would not fit in memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

use model::{Record, Records, StateReadError, WrappedMaterial};

use super::id;

/// A node's own records, and the copies that make up the generated keys.
pub(super) struct GeneratedRecords<'a> {
    pub(super) stored: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(super) copies: Vec<Copies<'a>>,
}

/// One record of a key, copied for each key in a range. The copies sort by the key's number.
pub(super) struct Copies<'a> {
    original: Record,
    numbers: Range<usize>,
    /// The material of every key, by its number.
    materials: &'a [WrappedMaterial],
    ids_in_key: Vec<usize>,
    ids_in_value: Vec<usize>,
    blobs: Vec<usize>,
}

impl<'a> Copies<'a> {
    /// Takes a record of the first key in `numbers`. Returns `None` unless it is stored under that
    /// key's id or name.
    pub(super) fn new(
        key: &[u8],
        value: &[u8],
        numbers: Range<usize>,
        materials: &'a [WrappedMaterial],
    ) -> Option<Self> {
        let first = id(numbers.start);
        let copies = Self {
            original: (key.to_vec(), value.to_vec()),
            ids_in_key: offsets(key, &first),
            ids_in_value: offsets(value, &first),
            blobs: offsets(value, &materials[numbers.start].blob),
            numbers,
            materials,
        };
        (!copies.ids_in_key.is_empty()).then_some(copies)
    }

    fn key(&self, number: usize) -> Vec<u8> {
        let mut key = self.original.0.clone();
        overwrite(&mut key, &self.ids_in_key, &id(number));
        key
    }

    fn value(&self, number: usize) -> Vec<u8> {
        let mut value = self.original.1.clone();
        overwrite(&mut value, &self.ids_in_value, &id(number));
        overwrite(&mut value, &self.blobs, &self.materials[number].blob);
        value
    }

    /// Returns the number of the first copy that does not sort before a scan's start.
    fn seek(&self, prefix: &[u8], after: Option<&[u8]>) -> usize {
        let mut candidates = self.numbers.clone();
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            let key = self.key(middle);
            if key.as_slice() < prefix || Some(key.as_slice()) <= after {
                candidates.start = middle + 1;
            } else {
                candidates.end = middle;
            }
        }
        candidates.start
    }
}

impl Records for GeneratedRecords<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        let first = self.scan(key, None, 1)?.pop();
        Ok(first.filter(|(found, _)| found == key).map(|(_, value)| value))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let head = |source: usize, number: usize| {
            let copies = &self.copies[source];
            let key = copies.numbers.contains(&number).then(|| copies.key(number))?;
            key.starts_with(prefix).then_some(Reverse((key, source, number)))
        };
        let mut heads: BinaryHeap<_> = (0..self.copies.len())
            .filter_map(|source| head(source, self.copies[source].seek(prefix, after)))
            .collect();
        let mut page = Vec::new();
        while page.len() < limit
            && let Some(Reverse((key, source, number))) = heads.pop()
        {
            page.push((key, self.copies[source].value(number)));
            heads.extend(head(source, number + 1));
        }
        page.extend(self.stored.scan(prefix, after, limit)?);
        page.sort();
        page.truncate(limit);
        Ok(page)
    }
}

fn offsets(bytes: &[u8], part: &[u8]) -> Vec<usize> {
    (0..bytes.len()).filter(|offset| bytes[*offset..].starts_with(part)).collect()
}

fn overwrite(bytes: &mut [u8], offsets: &[usize], part: &[u8]) {
    for offset in offsets {
        bytes[*offset..][..part.len()].copy_from_slice(part);
    }
}
