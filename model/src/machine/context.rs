//! The context in which one command is applied.

use model_types::{OperationId, Revision, Time};

use super::draft::Draft;
use super::principal::Principal;
use super::records::{Records, StateReadError, read};
use super::reject::Reject;
use crate::at;
use crate::audit::AuditHead;
use crate::cluster::Cluster;

/// Why applying a command failed: it was rejected, or the state could not be read.
#[derive(Debug)]
pub(crate) enum ApplyError {
    Rejected(Reject),
    Unreadable(StateReadError),
}

impl From<Reject> for ApplyError {
    fn from(reject: Reject) -> Self {
        Self::Rejected(reject)
    }
}

impl From<StateReadError> for ApplyError {
    fn from(error: StateReadError) -> Self {
        Self::Unreadable(error)
    }
}

/// The working state while one command is applied: pending writes, the new revision and the
/// replicated clock. Each entity's module adds its handlers as methods.
pub(crate) struct ApplyContext<'a> {
    pub(crate) draft: Draft<'a>,
    pub(crate) revision: Revision,
    pub(crate) now: Time,
    pub(crate) term: u64,
    pub(crate) operation: OperationId,
    pub(crate) by: Principal,
    /// The audit log's Merkle tree head. `None` until the audit log is initialized; no leaves are
    /// written before then.
    pub(crate) head: Option<AuditHead>,
    pub(crate) leaves: Vec<u8>,
}

impl<'a> ApplyContext<'a> {
    pub(crate) fn new(records: &'a dyn Records, revision: Revision, now: Time) -> Self {
        let draft = Draft::new(records);
        let operation = OperationId([0; 16]);
        let by = Principal::Cluster;
        Self { draft, revision, now, term: 0, operation, by, head: None, leaves: Vec::new() }
    }

    pub(crate) fn audit_head(&self) -> Result<&AuditHead, Reject> {
        self.head.as_ref().ok_or_else(Reject::no_audit_log)
    }

    pub(crate) fn cluster(&self) -> Result<Cluster, ApplyError> {
        Ok(read(&self.draft, &at::cluster())?.ok_or(Reject::Uninitialised)?)
    }
}
