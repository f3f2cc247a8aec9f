//! Counts the user-created keys in all namespaces, excluding the cluster's internal keys.

use std::collections::{BTreeMap, BTreeSet};

use model::{Records, StateReadError, view};
use model_types::Namespace;
use serde::Serialize;

const PAGE_SIZE: usize = 1000;
/// The most linked keys that a warning names.
const NAMED_MAX: usize = 10;

#[derive(Default, Serialize)]
pub(super) struct KeyCounts {
    pub(super) keys: u64,
    /// The number of keys in each namespace that has any.
    pub(super) keys_by_namespace: BTreeMap<String, u64>,
    /// The keys among `keys` whose private keys are in a signing token, and not in the state.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) linked_keys: BTreeSet<String>,
}

impl KeyCounts {
    pub(super) fn count(records: &impl Records) -> Result<Self, StateReadError> {
        let mut key_counts = Self { linked_keys: linked_keys(records)?, ..Self::default() };
        let mut page = view::all_keys(records, None, PAGE_SIZE)?;
        while !page.is_empty() {
            for key in page.iter().filter(|key| key.namespace != Namespace::SYSTEM) {
                key_counts.keys += 1;
                *key_counts.keys_by_namespace.entry(key.namespace.to_string()).or_default() += 1;
            }
            page = view::all_keys(records, page.last(), PAGE_SIZE)?;
        }
        Ok(key_counts)
    }
}

/// Returns the `namespace/name` of each key that has a linked version.
pub(super) fn linked_keys(records: &dyn Records) -> Result<BTreeSet<String>, StateReadError> {
    let mut names = BTreeSet::new();
    for linked in view::linked_versions(records)? {
        names.insert(format!("{}/{}", linked.key.namespace, linked.key.name));
    }
    Ok(names)
}

/// Counts and names the linked keys, if there are any, and says what a backup lacks.
pub(super) fn describe_linked(keys: &BTreeSet<String>) -> Option<String> {
    let names: Vec<_> = keys.iter().take(NAMED_MAX).map(String::as_str).collect();
    let more = if keys.len() > NAMED_MAX { ", ..." } else { "" };
    (!keys.is_empty()).then(|| {
        format!(
            "{} ({}{more}), whose private keys are not in the backup, but in their signing tokens",
            keys.len(),
            names.join(", ")
        )
    })
}

#[test]
fn linked_keys_are_all_counted_and_the_first_are_named() {
    assert_eq!(describe_linked(&BTreeSet::new()), None);
    let keys = (10..=20).map(|number| format!("a/{number}")).collect();
    let text = describe_linked(&keys).unwrap();
    assert!(text.starts_with("11 (a/10, a/11, "), "{text}");
    assert!(text.contains("a/19, ...), whose private keys are not in the backup"), "{text}");
}
