//! What a request has left in the audit log so far.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use domain::Principal;
use terms::{Time, TokenRole};

/// An authenticated caller.
#[derive(Clone, Debug)]
pub struct Caller {
    pub principal: Principal,
    pub roles: BTreeSet<TokenRole>,
    pub(crate) valid_until: Option<Time>,
}

/// Clones belong to the same request. Refusals have receipts too, so this travels beside the answer.
#[derive(Clone, Debug, Default)]
pub struct Trace(Arc<Mutex<Traced>>);

#[derive(Debug, Default)]
pub(crate) struct Traced {
    pub(crate) caller: Option<Caller>,
    pub(crate) is_counted: bool,
    leaf: Option<u64>,
}

impl Trace {
    /// The index of the leaf that records the answer: the caller's receipt.
    pub fn leaf(&self) -> Option<u64> {
        self.lock().leaf
    }

    pub fn set_leaf(&self, leaf: Option<u64>) {
        self.lock().leaf = leaf;
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Traced> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
