//! Keeps the overwritten values that open views still need, so that no view holds the store's lock.
//!
//! The versions of the state form a list from old to new. A view refers to the version at which it
//! began, and a version is freed once no view is at or before it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use crate::state::open_generation::OpenGeneration;
use crate::storage::state_meta::StateMeta;
use crate::types::term_of;

/// The values that records had before a write. `None` means that the record did not exist.
pub(super) type OldValues = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The state after one batch of log entries.
#[derive(Debug)]
pub(super) struct StateVersion {
    pub(super) index: u64,
    pub(super) term: u64,
    end: OnceLock<VersionEnd>,
}

#[derive(Debug)]
enum VersionEnd {
    Write(OldValues, Arc<StateVersion>),
    /// A snapshot was installed. This is the database that it replaced.
    Replacement(Box<OpenGeneration>),
}

impl StateVersion {
    pub(super) fn new(meta: &StateMeta) -> Arc<Self> {
        let term = term_of(meta.applied.as_ref());
        Arc::new(Self { index: meta.index(), term, end: OnceLock::new() })
    }

    /// Makes `newest` the version after a write. Call this before the write is visible.
    pub(super) fn advance(
        newest: &mut Arc<Self>,
        meta: &StateMeta,
        old_values: impl FnOnce() -> OldValues,
    ) {
        let previous = std::mem::replace(newest, Self::new(meta));
        if Arc::strong_count(&previous) > 1 {
            previous.end.get_or_init(|| VersionEnd::Write(old_values(), Arc::clone(newest)));
        }
    }

    /// Leaves the replaced database to the views of this version and earlier ones.
    pub(super) fn end_with(&self, replaced: OpenGeneration) {
        self.end.get_or_init(|| VersionEnd::Replacement(Box::new(replaced)));
    }
}

impl Drop for StateVersion {
    /// Frees a long list in a loop, because recursion could overflow the stack.
    fn drop(&mut self) {
        let mut end = self.end.take();
        while let Some(VersionEnd::Write(_, next)) = end {
            end = Arc::into_inner(next).and_then(|mut next| next.end.take());
        }
    }
}

/// What has been overwritten since a view began.
#[derive(Debug)]
pub(super) struct UndoLog {
    /// The newest version that `old_values` accounts for.
    position: Arc<StateVersion>,
    pub(super) old_values: OldValues,
}

impl UndoLog {
    pub(super) fn new(start: Arc<StateVersion>) -> Self {
        Self { position: start, old_values: OldValues::new() }
    }

    /// Adds the writes up to now.
    pub(super) fn catch_up(&mut self) {
        while let Some(VersionEnd::Write(old_values, next)) = self.position.end.get() {
            for (name, value) in old_values {
                if !self.old_values.contains_key(name) {
                    self.old_values.insert(name.clone(), value.clone());
                }
            }
            self.position = Arc::clone(next);
        }
    }

    /// Returns the database to read from, if a snapshot has replaced it.
    pub(super) fn replaced(&self) -> Option<&OpenGeneration> {
        match self.position.end.get()? {
            VersionEnd::Replacement(replaced) => Some(replaced),
            VersionEnd::Write(..) => None,
        }
    }
}
