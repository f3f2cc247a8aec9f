//! Tracks the revision of the access rules of the cluster and of each namespace.

use model_types::{Namespace, Revision, Scope};

use super::state::NamespaceRecord;
use super::{record_keys as at, view};
use crate::access;
use crate::machine::{ApplyContext, ApplyError, Noun, Reject};

impl ApplyContext<'_> {
    /// Bumps the revision of the access rules of `scope`. Requests in that scope that were
    /// authorized under the old revision, and are not committed yet, must then be authorized again.
    pub(crate) fn bump_scope_revision(&mut self, scope: &Scope) -> Result<(), ApplyError> {
        match scope {
            Scope::Cluster => {
                let access = access::AccessState { revision: self.revision, ..self.access()? };
                self.draft.put(crate::at::access(), &access);
            }
            Scope::Namespace(name) | Scope::Key(name, _) => {
                let record =
                    NamespaceRecord { rules: self.revision, ..self.namespace(name, None)? };
                self.draft.put(at::namespace(name), &record);
            }
        }
        Ok(())
    }

    pub(super) fn namespace(
        &self,
        name: &Namespace,
        expected: Option<Revision>,
    ) -> Result<NamespaceRecord, ApplyError> {
        let record = view::namespace(&self.draft, name)?
            .ok_or_else(|| Reject::not_found(Noun::NAMESPACE, name))?;
        Reject::check_revision(expected, Some(record.revision))?;
        Ok(record)
    }
}
