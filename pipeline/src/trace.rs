//! What a request has left in the audit log so far.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::Basis;
use model_types::Name;

use crate::caller::Caller;

/// Clones belong to the same request. Refusals have receipts too, so this travels beside the answer.
#[derive(Clone, Debug, Default)]
pub struct Trace(Arc<Mutex<Traced>>);

#[derive(Debug, Default)]
pub(crate) struct Traced {
    pub(crate) caller: Option<Arc<Caller>>,
    /// Of the last decision, if that was not for a use.
    pub(crate) basis: Option<Basis>,
    /// The issuer of a JWT whose key is not known.
    pub(crate) lacks_key: Option<Name>,
    /// It was held against the rates of its namespace.
    pub(crate) is_rated: bool,
    pub(crate) takes_turns: bool,
    pub(crate) is_counted: bool,
    leaf: Option<u64>,
}

impl Trace {
    /// The index of the leaf that records the answer: the caller's receipt.
    pub fn leaf(&self) -> Option<u64> {
        self.lock().leaf
    }

    /// The issuer whose newest keys might let the caller in. It is told once.
    pub fn take_lacking_issuer(&self) -> Option<Name> {
        self.lock().lacks_key.take()
    }

    pub fn set_leaf(&self, leaf: Option<u64>) {
        self.lock().leaf = leaf;
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Traced> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
