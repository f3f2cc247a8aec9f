//! Merges several sorted sources of records into one sorted sequence.

use std::sync::Arc;

use model::{Record, StateReadError};

use crate::state::chunk::ParsedChunk;

/// A record that has not been copied yet. A scan looks at one record of every layer, but returns few.
pub(super) enum RecordRef<'a> {
    InMemtable(&'a [u8], &'a [u8]),
    InChunk(Arc<ParsedChunk>, usize),
}

impl RecordRef<'_> {
    pub(super) fn key(&self) -> &[u8] {
        self.parts().0
    }

    fn parts(&self) -> (&[u8], &[u8]) {
        match self {
            Self::InMemtable(name, value) => (name, value),
            Self::InChunk(chunk, position) => chunk.record(*position),
        }
    }
}

pub(super) type Sources<'a> =
    Vec<Box<dyn Iterator<Item = Result<RecordRef<'a>, StateReadError>> + 'a>>;

/// Merges the sources in key order, ending each at its first key without `prefix`. Each must be
/// sorted, and no key may occur in more than one.
pub(super) fn merged<'a>(
    mut sources: Sources<'a>,
    prefix: &'a [u8],
) -> impl Iterator<Item = Result<Record, StateReadError>> + use<'a> {
    // The next record of each source and the source's number, with the lowest key last.
    let mut heads: Vec<(RecordRef<'a>, usize)> = Vec::with_capacity(sources.len());
    let mut to_advance = 0..sources.len();
    std::iter::from_fn(move || {
        for source in to_advance.by_ref() {
            let record = match sources[source].next() {
                Some(Ok(record)) if record.key().starts_with(prefix) => record,
                Some(Err(error)) => return Some(Err(error)),
                Some(Ok(_)) | None => continue,
            };
            let is_higher = |(head, _): &(RecordRef<'_>, usize)| head.key() > record.key();
            // Most records follow another one from the same source, the base snapshot.
            let position = if heads.last().is_none_or(is_higher) {
                heads.len()
            } else {
                heads.partition_point(is_higher)
            };
            heads.insert(position, (record, source));
        }
        let (record, source) = heads.pop()?;
        to_advance = source..source + 1;
        let (name, value) = record.parts();
        Some(Ok((name.to_vec(), value.to_vec())))
    })
}
