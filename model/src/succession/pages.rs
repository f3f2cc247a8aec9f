//! Paged scans of tables that are too large to read at once.

use crate::machine::{Record, Records, StateReadError};

/// The number of records per page.
const PAGE_SIZE: usize = 1_000;

/// Iterates over all records whose storage key has the given prefix, one page at a time.
pub(crate) fn pages(
    records: &dyn Records,
    prefix: Vec<u8>,
) -> impl Iterator<Item = Result<Vec<Record>, StateReadError>> + '_ {
    pages_after(records, prefix, None)
}

/// Like [`pages`], but starts after the storage key `after`.
pub(crate) fn pages_after(
    records: &dyn Records,
    prefix: Vec<u8>,
    mut after: Option<Vec<u8>>,
) -> impl Iterator<Item = Result<Vec<Record>, StateReadError>> + '_ {
    std::iter::from_fn(move || {
        let page = records.scan(&prefix, after.as_deref(), PAGE_SIZE);
        if let Ok(page) = &page {
            after = Some(page.last()?.0.clone());
        }
        Some(page)
    })
}
