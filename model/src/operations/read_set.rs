//! Read sets: the records that were read to authorize a request. They are checked again at commit,
//! as in optimistic concurrency control.

use std::collections::BTreeSet;

use model_types::{KeyName, Namespace, Roles, Time};
use serde::{Deserialize, Serialize};

use super::read_set_entry::ReadSetEntry;
use crate::machine::{Principal, Records, StateReadError};

/// The caller of a request and all state that its access decision depended on. Operations in a
/// batch share identical read sets.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct ReadSet {
    /// The key named in the request, even if the access decision did not read it.
    pub key: Option<KeyName>,
    pub by: Principal,
    /// The roles that the caller has on the resource that the request targets.
    pub roles: Roles,
    /// The request's namespace, or `None` for a cluster-level request.
    pub namespace: Option<Namespace>,
    /// The policies that determined the access decision.
    pub policies: Vec<String>,
    pub anchors: Vec<ReadSetEntry>,
    pub valid_until: Option<Time>,
}

impl ReadSet {
    /// The approval that the request executes.
    pub(crate) fn approval(&self) -> Option<model_types::ApprovalId> {
        self.anchors
            .iter()
            .find_map(|it| if let ReadSetEntry::Approval(id) = it { Some(*id) } else { None })
    }

    /// Checks whether any record that was read to authorize a request has changed since. Returns
    /// the kind of the first changed record, `"expired"` if the authorization has expired, or
    /// `None` if it is still valid.
    ///
    /// The last argument caches the records already checked, because requests in a batch read
    /// mostly the same ones.
    pub(crate) fn find_conflict<'a>(
        &'a self,
        records: &dyn Records,
        now: Time,
        validated: &mut BTreeSet<&'a ReadSetEntry>,
    ) -> Result<Option<&'static str>, StateReadError> {
        if self.valid_until.is_some_and(|end| end <= now) {
            return Ok(Some("expired"));
        }
        for entry in &self.anchors {
            if validated.insert(entry) && !entry.is_current(records)? {
                validated.remove(entry);
                return Ok(Some(entry.kind()));
            }
        }
        Ok(None)
    }
}
