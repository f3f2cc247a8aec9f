//! Counts the user-created keys in all namespaces, excluding the cluster's internal keys.

use std::collections::BTreeMap;

use model::{Records, StateReadError, view};
use model_types::Namespace;
use serde::Serialize;

const PAGE: usize = 1000;

#[derive(Default, Serialize)]
pub(super) struct KeyCounts {
    pub(super) keys: u64,
    /// The number of keys in each namespace that has any.
    pub(super) keys_by_namespace: BTreeMap<String, u64>,
}

impl KeyCounts {
    pub(super) fn of(records: &impl Records) -> Result<Self, StateReadError> {
        let (mut census, mut page) = (Self::default(), view::all_keys(records, None, PAGE)?);
        while !page.is_empty() {
            for key in page.iter().filter(|key| key.namespace != Namespace::SYSTEM) {
                census.keys += 1;
                *census.keys_by_namespace.entry(key.namespace.to_string()).or_default() += 1;
            }
            page = view::all_keys(records, page.last(), PAGE)?;
        }
        Ok(census)
    }
}
