//! A consistent, read-only view of the replicated records.

use model::{Broken, NewerFormat, Record, Records};
use thiserror::Error;

use crate::state::open_generation::Loaded;

/// The state cannot be read because its format is too new or it is corrupt.
#[derive(Debug, Error)]
pub(crate) enum Unreadable {
    #[error(transparent)]
    Newer(#[from] NewerFormat),
    #[error(transparent)]
    Broken(#[from] Broken),
}

/// A consistent view of the records. Holding it blocks the state machine, so keep it only briefly.
#[derive(Debug)]
pub struct View<'a>(&'a Loaded);

impl<'a> View<'a> {
    pub(crate) fn of(loaded: &'a Loaded) -> Self {
        Self(loaded)
    }

    /// Fails if the state's format version is newer than the given maximum.
    pub(crate) fn check_format(&self, most: u16) -> Result<(), Unreadable> {
        let found = model::view::cluster(self)?.map_or(model::FORMAT_OLDEST, |found| found.format);
        Ok(model::readable(found, most)?)
    }

    /// The last applied index.
    pub fn index(&self) -> u64 {
        self.0.note.index()
    }
}

impl Records for View<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        self.0.get(key)
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, Broken> {
        // The next key after `after` is `after` followed by a zero byte.
        let start = after.filter(|after| *after >= prefix).map(|after| [after, &[0]].concat());
        self.0.scan(prefix, start.as_deref().unwrap_or(prefix), limit)
    }
}
