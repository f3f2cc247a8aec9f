//! Omits the old cluster's recent requests from the state that a restore starts with.
//!
//! Each write leaves two records for ten minutes, so that a retry is recognized. A backup that
//! follows a bulk change has millions of them, and deleting each one would take memory for each.

use super::state::{CredentialHandling, SuccessionPlan};
use crate::machine::{Record, Records, StateReadError, tables};

const REQUEST_TABLES: [u8; 3] = [tables::APPLIED_OPERATION, tables::IDEMPOTENCY, tables::EXPIRY];

/// The records of an old cluster to which the changes of a [`Successor`](super::Successor) apply.
pub struct InheritedRecords<'a> {
    records: &'a dyn Records,
    omitted_tables: &'static [u8],
}

impl<'a> InheritedRecords<'a> {
    /// Omits the requests and the expiry queue, unless `plan` keeps the old credentials.
    pub fn new(records: &'a dyn Records, plan: &SuccessionPlan) -> Self {
        let omitted_tables: &[u8] = match plan.credentials {
            CredentialHandling::Kept => &[],
            CredentialHandling::Dropped { .. } | CredentialHandling::Suspended { .. } => {
                &REQUEST_TABLES
            }
        };
        Self { records, omitted_tables }
    }

    fn is_omitted(&self, key: &[u8]) -> bool {
        key.first().is_some_and(|table| self.omitted_tables.contains(table))
    }
}

impl Records for InheritedRecords<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        if self.is_omitted(key) { Ok(None) } else { self.records.get(key) }
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        if self.is_omitted(prefix) {
            return Ok(Vec::new());
        }
        if !prefix.is_empty() || self.omitted_tables.is_empty() {
            return self.records.scan(prefix, after, limit);
        }
        let first_table = after.and_then(<[u8]>::first).copied().unwrap_or(0);
        let mut page = Vec::new();
        for table in first_table..=u8::MAX {
            if page.len() == limit {
                break;
            }
            let after = after.filter(|_| table == first_table);
            page.extend(self.scan(&[table], after, limit - page.len())?);
        }
        Ok(page)
    }
}

impl std::fmt::Debug for InheritedRecords<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InheritedRecords").finish_non_exhaustive()
    }
}
