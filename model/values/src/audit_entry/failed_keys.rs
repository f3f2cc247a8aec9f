//! The details that say with which keys the items of a batch failed, and why.
//!
//! A leaf's `keys` has one outcome for all keys, and lacks the keys that were refused before any use.
//! Every release must build the same leaf, so the proposer adds this information as details.

use std::collections::BTreeMap;

use model_types::KeyId;

/// Counts the failed items of a batch by error code and key.
#[derive(Debug, Default)]
pub struct FailedKeys(BTreeMap<(&'static str, KeyId), usize>);

/// One entry of a detail: `ID`, or `ID:ITEMS` for several items.
pub(super) struct KeyFailure<'a> {
    pub(super) id: &'a str,
    pub(super) items: u32,
}

impl FailedKeys {
    /// The name of each detail is this prefix and an error code.
    pub const PREFIX: &str = "failed_keys_";
    /// The detail that counts the failed items whose key is unknown.
    pub const WITHOUT_KEY: &str = "failed_without_key";
    /// The error code for one key of a re-encryption that failed because of the other.
    pub const OTHER_KEY: &str = "other_key";

    /// Counts one failed item.
    pub fn add(&mut self, key: KeyId, reason: &'static str) {
        *self.0.entry((reason, key)).or_default() += 1;
    }

    pub fn merge(&mut self, other: Self) {
        for (entry, items) in other.0 {
            *self.0.entry(entry).or_default() += items;
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = KeyId> {
        self.0.keys().map(|(_, key)| *key)
    }

    /// The sum of all counts.
    pub fn items(&self) -> usize {
        self.0.values().sum()
    }

    /// Returns the details that fit into `bytes_max`, and one that counts the remaining entries.
    pub fn to_details(&self, bytes_max: usize) -> Vec<(String, String)> {
        /// The most bytes that the lengths of a detail's name and value take.
        const LENGTH_BYTES: usize = 6;
        let mut lists = BTreeMap::<_, Vec<String>>::new();
        let mut bytes = 0;
        let mut omitted = self.0.len();
        for ((reason, key), items) in &self.0 {
            let entry = if *items == 1 { key.to_string() } else { format!("{key}:{items}") };
            bytes += entry.len() + 1;
            if !lists.contains_key(reason) {
                bytes += LENGTH_BYTES + Self::PREFIX.len() + reason.len();
            }
            if bytes > bytes_max {
                break;
            }
            lists.entry(*reason).or_default().push(entry);
            omitted -= 1;
        }
        let omitted = (omitted > 0).then(|| ("omitted_failed_keys".into(), omitted.to_string()));
        let details = lists.into_iter();
        let details =
            details.map(|(reason, list)| ([Self::PREFIX, reason].concat(), list.join(",")));
        details.chain(omitted).collect()
    }

    /// Returns the ids of the failed keys in a record's details.
    pub fn ids<'a>(
        details: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> impl Iterator<Item = &'a str> {
        let lists = details.filter(|(name, _)| name.starts_with(Self::PREFIX));
        lists.flat_map(|(_, list)| list.split(',')).map(|entry| KeyFailure::parse(entry).id)
    }
}

impl<'a> KeyFailure<'a> {
    pub(super) fn parse(entry: &'a str) -> Self {
        let (id, items) = entry.split_once(':').unwrap_or((entry, "1"));
        Self { id, items: items.parse().unwrap_or(1) }
    }
}
