//! The evidence service type, and the lookups that its operations share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use audit_search::AuditLogView;
use model::{AuditHead, AuditLog, Reject, StateReadError, view};
use pipeline::{CallerRequests, Error, LocalState};
use raft_store::View;
use tokio::sync::Mutex;
use trust::TrustRoot;

/// Evaluates past access and writes reports. Clones share the same locks.
#[derive(Clone)]
pub struct EvidenceService {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) log_view: AuditLogView,
    /// Returns the operator keys that this node has verified.
    pub(crate) operators: Arc<dyn Fn() -> Arc<TrustRoot> + Send + Sync>,
    /// Held while this node writes a report.
    pub(crate) report_lock: Arc<Mutex<()>>,
    /// Held while this node answers a question about past access, which copies the history to memory.
    pub(crate) past_access_lock: Arc<Mutex<()>>,
}

impl EvidenceService {
    pub fn new(
        local: LocalState,
        requests: CallerRequests,
        log_view: AuditLogView,
        operators: Arc<dyn Fn() -> Arc<TrustRoot> + Send + Sync>,
    ) -> Self {
        let report_lock = Arc::default();
        Self { local, requests, log_view, operators, report_lock, past_access_lock: Arc::default() }
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StateReadError>,
    ) -> Result<T, Error> {
        Ok(self.local.read(read)?)
    }

    pub(crate) fn log(&self) -> Result<(AuditLog, AuditHead), Error> {
        let stored = self.read(|view| Ok(view::audit_log(view)?.zip(view::audit_head(view)?)))?;
        Ok(stored.ok_or_else(Reject::no_audit_log)?)
    }

    /// Returns the names of the tokens and machines among `ids`, without checking any permission.
    pub(crate) fn principal_names<'a>(
        &self,
        ids: impl IntoIterator<Item = &'a String>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let mut names = BTreeMap::new();
        for id in ids {
            if let Some(principal) = model::Principal::parse(id)
                && let Some(name) = self.read(|view| view::principal_name(view, &principal))?
            {
                names.insert(id.clone(), name);
            }
        }
        Ok(names)
    }
}

impl fmt::Debug for EvidenceService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EvidenceService").finish_non_exhaustive()
    }
}
