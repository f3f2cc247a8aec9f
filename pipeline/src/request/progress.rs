//! The state that a request accumulates while it is served.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use model::ReadSet;
use model_types::{Name, NodeId, Revision};

use crate::{Caller, RemoteCommitter};

/// Tracks what has already been done for one request, such as auditing and rate limiting. It
/// outlives each attempt, so that a failed request can still be audited and a retry is not counted
/// twice.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent of each other")]
pub struct RequestProgress {
    /// The index of this request's record in the audit log. It is returned to the client, who can
    /// use it to look the record up.
    pub leaf: Option<u64>,
    /// The node that computed or rejected this cryptographic operation.
    pub computed_by: Option<NodeId>,
    pub(crate) caller: Option<Arc<Caller>>,
    /// What this request's latest authorization for a read or a state change was based on: the
    /// caller's roles, the deciding policies and, for a change, the records to check again at
    /// commit.
    pub(crate) read_set: Option<Box<ReadSet>>,
    pub(crate) issuer_to_refresh: Option<Name>,
    /// The request was already charged to its namespace's rate limit, so a retry is free.
    pub(crate) passed_rate_limit: bool,
    /// Whether the request handler itself takes the lock that serializes changes to policies and
    /// role bindings. If so, the retry loop must not take that lock as well.
    pub(crate) locks_rules: bool,
    /// Whether the request was denied and added to the caller's total of denials. If so, it gets no
    /// audit record of its own.
    pub(crate) is_counted: bool,
    /// Why the latest attempt should be retried, if it lost a race with another change.
    pub(crate) conflict: Option<Conflict>,
    /// The target resource's actual revision, as reported when a conditional change expected a
    /// different one. The next attempt expects this revision.
    pub(crate) revision: Option<Revision>,
    pub(crate) saved_work: Option<Arc<dyn Any + Send + Sync>>,
    /// Whether the caller asked to destroy material even if it was used recently.
    pub is_forced: bool,
    pub approval: crate::ApprovalProgress,
    /// The keys of the operators whose signatures authorize this change, for the audit record.
    pub signers: BTreeSet<[u8; 32]>,
    /// Further plain-text details for the audit record.
    pub audit_details: Vec<(String, String)>,
    /// Set if a follower computes this attempt, and so must have the leader commit its record.
    pub remote_committer: Option<Arc<dyn RemoteCommitter>>,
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
    /// The state of an attempt that a follower computes. The leader applies the rate limit when it
    /// receives the audit record.
    pub fn on_follower(committer: Arc<dyn RemoteCommitter>) -> Self {
        Self { remote_committer: Some(committer), passed_rate_limit: true, ..Self::default() }
    }

    /// If the caller's JWT was signed with an unknown key, returns the JWT's issuer and clears it
    /// from this request. Fetching that issuer's keys again may let authentication succeed.
    pub fn take_issuer_to_refresh(&mut self) -> Option<Name> {
        self.issuer_to_refresh.take()
    }

    /// Notes that the request has no caller, so that only a change that it commits is audited.
    pub fn set_anonymous(&mut self) {
        self.is_counted = true;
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
