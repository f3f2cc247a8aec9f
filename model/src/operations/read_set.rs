//! Read sets: the records that were read to authorize a request. They are checked again at commit,
//! as in optimistic concurrency control.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{KeyId, KeyName, Namespace, Roles, Time};
use serde::{Deserialize, Serialize};

use super::read_set_entry::ReadSetEntry;
use crate::keys::{self, Key};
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

/// The read-set entries that were found to be current in one state. The requests of a batch mostly
/// read the same records.
#[derive(Default)]
pub(crate) struct ValidatedReads<'a> {
    /// The keys are kept, because counting their uses needs them again.
    pub(super) keys: BTreeMap<KeyId, Box<Key>>,
    others: BTreeSet<&'a ReadSetEntry>,
}

impl<'a> ValidatedReads<'a> {
    fn validate(
        &mut self,
        entry: &'a ReadSetEntry,
        records: &dyn Records,
    ) -> Result<bool, StateReadError> {
        if let ReadSetEntry::Key { id, namespace, name, revision } = entry {
            let is_same = |key: &Key| {
                (key.id, key.revision) == (*id, *revision)
                    && (&key.namespace, key.name.as_str()) == (namespace, name.as_str())
            };
            if self.keys.get(id).is_some_and(|key| is_same(key)) {
                return Ok(true);
            }
            let key = keys::view::key(records, namespace, name)?;
            let Some(key) = key.filter(|key| (key.id, key.revision) == (*id, *revision)) else {
                return Ok(false);
            };
            self.keys.insert(*id, Box::new(key));
        } else if self.others.insert(entry) && !entry.is_current(records)? {
            self.others.remove(entry);
            return Ok(false);
        }
        Ok(true)
    }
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
    pub(crate) fn find_conflict<'a>(
        &'a self,
        records: &dyn Records,
        now: Time,
        validated: &mut ValidatedReads<'a>,
    ) -> Result<Option<&'static str>, StateReadError> {
        if self.valid_until.is_some_and(|end| end <= now) {
            return Ok(Some("expired"));
        }
        for entry in &self.anchors {
            if !validated.validate(entry, records)? {
                return Ok(Some(entry.kind()));
            }
        }
        Ok(None)
    }
}
