//! Counts the user-created keys in all namespaces, excluding the cluster's internal keys.

use std::collections::BTreeMap;

use model::{Records, StateReadError, view};
use model_types::Namespace;
use serde::Serialize;

const PAGE_SIZE: usize = 1000;

#[derive(Default, Serialize)]
pub(super) struct KeyCounts {
    pub(super) keys: u64,
    #[serde(skip)]
    pub(super) versions: u64,
    /// The number of keys in each namespace that has any.
    pub(super) keys_by_namespace: BTreeMap<String, u64>,
}

impl KeyCounts {
    pub(super) fn count(records: &impl Records) -> Result<Self, StateReadError> {
        let mut key_counts = Self::default();
        let mut page = view::all_keys(records, None, PAGE_SIZE)?;
        while !page.is_empty() {
            for key in page.iter().filter(|key| key.namespace != Namespace::SYSTEM) {
                key_counts.keys += 1;
                key_counts.versions += u64::from(key.latest().0);
                *key_counts.keys_by_namespace.entry(key.namespace.to_string()).or_default() += 1;
            }
            page = view::all_keys(records, page.last(), PAGE_SIZE)?;
        }
        Ok(key_counts)
    }
}
