//! A consistent, read-only view of the replicated records.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NewerFormat, Record, Records, StateReadError};
use thiserror::Error;

use crate::state::history::{StateVersion, UndoLog};
use crate::state::open_generation::OpenGeneration;
use crate::state::store::StateStore;

/// The state cannot be read because its format is too new or it is corrupt.
#[derive(Debug, Error)]
pub(crate) enum FormatCheckError {
    #[error(transparent)]
    Newer(#[from] NewerFormat),
    #[error(transparent)]
    Unreadable(#[from] StateReadError),
}

/// A scan holds the store's lock for at most this many records at a time.
const SCAN_PAGE_SIZE: usize = 1_024;

/// A consistent view of the records. It does not delay the state machine, but keeps every value that
/// is overwritten while it is open.
#[derive(Debug)]
pub struct View<'a> {
    index: u64,
    source: Source<'a>,
}

#[derive(Debug)]
enum Source<'a> {
    /// A database that nothing changes meanwhile.
    Fixed(&'a OpenGeneration),
    Live(&'a StateStore, RefCell<UndoLog>),
}

impl<'a> View<'a> {
    pub(crate) fn new(loaded: &'a OpenGeneration) -> Self {
        Self { index: loaded.meta.index(), source: Source::Fixed(loaded) }
    }

    pub(super) fn live(store: &'a StateStore, version: Arc<StateVersion>) -> Self {
        Self { index: version.index, source: Source::Live(store, UndoLog::new(version).into()) }
    }

    /// Fails if the state's format version is newer than the given maximum.
    pub(crate) fn check_format(&self, format_max: u16) -> Result<(), FormatCheckError> {
        let stored =
            model::view::cluster(self)?.map_or(model::FORMAT_OLDEST, |stored| stored.format);
        Ok(model::check_format_supported(stored, format_max)?)
    }

    /// The last applied index.
    pub fn index(&self) -> u64 {
        self.index
    }
}

impl Records for View<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        let (store, mut undo) = match &self.source {
            Source::Fixed(loaded) => return loaded.get(key),
            Source::Live(store, undo) => (store, undo.borrow_mut()),
        };
        // A write is in the undo log before it is visible, so the log must be read afterwards.
        let newest = store.get_newest(key)?;
        undo.catch_up();
        match (undo.old_values.get(key), undo.replaced()) {
            (Some(old), _) => Ok(old.clone()),
            (None, Some(replaced)) => replaced.get(key),
            (None, None) => Ok(newest),
        }
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let mut start = scan_start(prefix, after);
        let (store, mut undo) = match &self.source {
            Source::Fixed(loaded) => return loaded.scan(prefix, &start, limit),
            Source::Live(store, undo) => (store, undo.borrow_mut()),
        };
        let mut found = Vec::new();
        while found.len() < limit {
            let size = SCAN_PAGE_SIZE.min(limit - found.len());
            let mut page = store.scan_newest(prefix, &start, size)?;
            undo.catch_up();
            if let Some(replaced) = undo.replaced() {
                page = replaced.scan(prefix, &start, size)?;
            }
            let last = page.last().filter(|_| page.len() == size);
            let end = last.map(|(name, _)| scan_start(prefix, Some(name)));
            let is_in_page = |name: &Vec<u8>| {
                name.starts_with(prefix) && end.as_ref().is_none_or(|end| name < end)
            };
            let overwritten =
                undo.old_values.range(start..).take_while(|(name, _)| is_in_page(name));
            found.extend(with_old_values(page, overwritten));
            let Some(end) = end else { break };
            start = end;
        }
        found.truncate(limit);
        Ok(found)
    }
}

fn with_old_values<'a>(
    page: Vec<Record>,
    overwritten: impl Iterator<Item = (&'a Vec<u8>, &'a Option<Vec<u8>>)>,
) -> Vec<Record> {
    let mut overwritten = overwritten.peekable();
    if overwritten.peek().is_none() {
        return page;
    }
    let mut records = BTreeMap::from_iter(page);
    for (name, old) in overwritten {
        match old {
            Some(value) => records.insert(name.clone(), value.clone()),
            None => records.remove(name),
        };
    }
    records.into_iter().collect()
}

/// Returns the lowest key that a scan of `prefix` can return, if it continues after the key `after`.
pub(crate) fn scan_start(prefix: &[u8], after: Option<&[u8]>) -> Vec<u8> {
    // The next key after `after` is `after` followed by a zero byte.
    after
        .filter(|after| *after >= prefix)
        .map_or_else(|| prefix.to_vec(), |after| [after, &[0]].concat())
}
