//! The state that a request accumulates while it is served.

use std::any::Any;
use std::sync::Arc;

use model::ReadSet;
use model_types::{Name, Revision};

use crate::Caller;

/// What the pipeline has done for one request so far. This is kept apart from the result, because
/// failed requests are audited too, and because retries must not be counted twice.
#[derive(Clone, Debug, Default)]
pub struct RequestProgress {
    /// The index of the audit leaf that records the response. The caller gets it as a receipt.
    pub leaf: Option<u64>,
    pub(crate) caller: Option<Arc<Caller>>,
    /// The read set of the latest authorization decision for a read or a change.
    pub(crate) read_set: Option<Box<ReadSet>>,
    pub(crate) issuer_to_refresh: Option<Name>,
    /// The request was already charged to its namespace's rate limit, so a retry is free.
    pub(crate) passed_rate_limit: bool,
    /// The service takes the lock on access rules itself, so the retry loop must not take it too.
    pub(crate) locks_rules: bool,
    /// The request's denial was added to a counter, so it needs no audit leaf of its own.
    pub(crate) is_counted: bool,
    /// Why the latest attempt should be retried, if it lost a race with another change.
    pub(crate) conflict: Option<Conflict>,
    /// The revision that the next attempt must expect, learned from a revision mismatch.
    pub(crate) revision: Option<Revision>,
    pub(crate) saved_work: Option<Arc<dyn Any + Send + Sync>>,
}

/// The ways in which a request can lose a race with a concurrent change.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Conflict {
    /// A record that was read to authorize a change was modified before the commit.
    ChangeReadSet,
    /// A record that a cryptographic operation read was modified before the commit.
    OperationReadSet,
    /// A cryptographic operation was denied on the local state, but allowed after a read barrier.
    DenialOverturned,
    /// A change was built for a KEK epoch, key version or revision that is no longer current.
    StaleInput,
}

impl RequestProgress {
    /// If the caller's JWT was signed with an unknown key, returns its issuer once. Fetching that
    /// issuer's keys again may let authentication succeed.
    pub fn take_issuer_to_refresh(&mut self) -> Option<Name> {
        self.issuer_to_refresh.take()
    }

    /// Saves an expensive intermediate result, such as a generated RSA key pair, for the next attempt.
    pub fn save_work(&mut self, work: impl Any + Send + Sync) {
        self.saved_work = Some(Arc::new(work));
    }

    /// Takes the value that the previous attempt passed to [`Self::save_work`].
    pub fn take_saved_work<T: Any + Send + Sync>(&mut self) -> Option<T> {
        Arc::into_inner(self.saved_work.take()?.downcast().ok()?)
    }

    pub(crate) fn last_decision(&self) -> Option<(Arc<Caller>, ReadSet)> {
        self.caller.clone().zip(self.read_set.as_deref().cloned())
    }
}
