//! Buffers a command's writes until it succeeds.

use std::cmp::Ordering;
use std::ops::Bound;

use serde::Serialize;
use trust::encode;

use super::records::{Changes, Record, Records, StateReadError};

/// An overlay of pending writes on the stored records, so that a command reads its own writes.
pub(crate) struct Draft<'a> {
    base: &'a dyn Records,
    changes: Changes,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(below: &'a dyn Records) -> Self {
        Self { base: below, changes: Changes::new() }
    }

    pub(crate) fn put<T: Serialize>(&mut self, key: Vec<u8>, value: &T) {
        self.changes.insert(key, Some(encode(value)));
    }

    pub(crate) fn remove(&mut self, key: Vec<u8>) {
        self.changes.insert(key, None);
    }

    /// Returns the table and the size in bytes of each record that the current command has written.
    pub(crate) fn record_sizes(&self) -> impl Iterator<Item = (u8, usize)> {
        self.changes.iter().filter_map(|(key, value)| Some((key[0], value.as_ref()?.len())))
    }

    /// The state without the buffered writes.
    pub(crate) fn base(&self) -> &'a dyn Records {
        self.base
    }

    pub(crate) fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Returns the buffered writes, for the caller to store.
    pub(crate) fn into_changes(self) -> Changes {
        self.changes
    }
}

impl Records for Draft<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        scan_over(&self.changes, prefix, after, limit, |limit| self.base.scan(prefix, after, limit))
    }
}

/// Merges pending changes into a prefix scan. `below(n)` must return up to `n` matching records
/// from the underlying store.
pub fn scan_over(
    changes: &Changes,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
    below: impl FnOnce(usize) -> Result<Vec<Record>, StateReadError>,
) -> Result<Vec<Record>, StateReadError> {
    let start = after.filter(|after| *after > prefix).unwrap_or(prefix);
    let changed = changes
        .range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
        .take_while(|(key, _)| key.starts_with(prefix))
        .filter(|(key, _)| after.is_none_or(|after| key.as_slice() > after));
    // Each buffered deletion can remove one record from the scan's result. Fetch that many extra
    // records from storage, so that the page can still be filled.
    let removed = changed.clone().filter(|(_, change)| change.is_none()).count();
    let mut below = below(limit.saturating_add(removed))?.into_iter().peekable();
    let mut changed = changed.peekable();
    let mut merged = Vec::new();
    while merged.len() < limit {
        let order = match (below.peek(), changed.peek()) {
            (None, None) => break,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((key, _)), Some((changed, _))) => key.cmp(changed),
        };
        if order == Ordering::Less {
            merged.extend(below.next());
            continue;
        }
        if order == Ordering::Equal {
            below.next();
        }
        if let Some((key, Some(value))) = changed.next() {
            merged.push((key.clone(), value.clone()));
        }
    }
    Ok(merged)
}
