//! The read set of an access decision, used for optimistic concurrency control.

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
    /// The caller's roles in the request's scope.
    pub roles: Roles,
    /// The request's namespace, or `None` for a cluster-level request.
    pub namespace: Option<Namespace>,
    /// The policies that determined the access decision.
    pub policies: Vec<String>,
    pub anchors: Vec<ReadSetEntry>,
    pub valid_until: Option<Time>,
}

impl ReadSet {
    /// Validates the read set. Returns the kind of the first entry that is out of date, or `None`
    /// if all are current.
    ///
    /// The last argument caches entries that were already validated, since requests in a batch
    /// share most of them.
    pub(crate) fn find_conflict<'a>(
        &'a self,
        records: &impl Records,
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
