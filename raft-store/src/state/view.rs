//! A consistent, read-only view of the replicated records.

use model::{NewerFormat, Record, Records, StateReadError};
use thiserror::Error;

use crate::state::open_generation::OpenGeneration;
use crate::state::record_cache::RecordCache;
use crate::storage::state_meta::StateMeta;

/// The state cannot be read because its format is too new or it is corrupt.
#[derive(Debug, Error)]
pub(crate) enum FormatCheckError {
    #[error(transparent)]
    Newer(#[from] NewerFormat),
    #[error(transparent)]
    Unreadable(#[from] StateReadError),
}

/// A consistent view of the records. Holding it blocks the state machine, so keep it only briefly.
#[derive(Debug)]
pub struct View<'a> {
    loaded: &'a OpenGeneration,
    cache: Option<&'a RecordCache>,
}

impl<'a> View<'a> {
    pub(crate) fn new(loaded: &'a OpenGeneration) -> Self {
        Self { loaded, cache: None }
    }

    pub(super) fn with_cache(loaded: &'a OpenGeneration, cache: &'a RecordCache) -> Self {
        Self { loaded, cache: Some(cache) }
    }

    /// Fails if the state's format version is newer than the given maximum.
    pub(crate) fn check_format(&self, format_max: u16) -> Result<(), FormatCheckError> {
        let stored =
            model::view::cluster(self)?.map_or(model::FORMAT_OLDEST, |stored| stored.format);
        Ok(model::check_format_supported(stored, format_max)?)
    }

    pub(crate) fn meta(&self) -> &StateMeta {
        &self.loaded.meta
    }

    /// The last applied index.
    pub fn index(&self) -> u64 {
        self.loaded.meta.index()
    }
}

impl Records for View<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        match self.cache {
            Some(cache) => self.loaded.damage.guard(|| cache.get(key, || self.loaded.get(key))),
            None => self.loaded.get(key),
        }
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        self.loaded.scan(prefix, &scan_start(prefix, after), limit)
    }
}

/// Returns the lowest key that a scan of `prefix` can return, if it continues after the key `after`.
pub(crate) fn scan_start(prefix: &[u8], after: Option<&[u8]>) -> Vec<u8> {
    // The next key after `after` is `after` followed by a zero byte.
    after
        .filter(|after| *after >= prefix)
        .map_or_else(|| prefix.to_vec(), |after| [after, &[0]].concat())
}
