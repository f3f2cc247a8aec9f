//! Predicts what the audit leaf of an operation has room for.
//!
//! Every release must build the same leaf from a command, so `apply` cannot say what it leaves out.
//! The node that proposes the command says so in the details instead.

use std::collections::BTreeSet;

use merkle_log::{DEPENDENCIES_MAX, LeafDependency, NAMED_KEYS_MAX};
use model_types::KeyName;

use super::{AuditedOperation, ReadSet, ReadSetEntry};

const LEAF_BYTES_MAX: usize = u16::MAX as usize;
/// Covers the fields of bounded size, the lengths of the lists, and the details that the leader adds.
const FIXED_BYTES: usize = 512;
/// The most bytes that a text's length takes.
const LENGTH_BYTES: usize = 3;
/// A key's id, with an empty name and without revisions.
const UNNAMED_KEY_BYTES: usize = 20;
/// The most bytes of a key's version and counts, which are variable-length integers.
const KEY_NUMBERS_BYTES_MAX: usize = 11;
const NAMED_KEY_BYTES_MAX: usize = UNNAMED_KEY_BYTES + KEY_NUMBERS_BYTES_MAX + KeyName::MAX + 20;

impl AuditedOperation {
    /// Adds details that count the key names and the dependencies that the leaf will omit.
    pub fn note_omissions(&mut self, read_set: &ReadSet) {
        // Each key and each dependency has an entry.
        if read_set.anchors.len() <= DEPENDENCIES_MAX.min(NAMED_KEYS_MAX) {
            return;
        }
        let keys = self.key_count(read_set);
        let omitted = [
            ("omitted_key_names", if keys > NAMED_KEYS_MAX { keys } else { 0 }),
            ("omitted_rests_on", dependencies(read_set).skip(DEPENDENCIES_MAX).count()),
        ];
        for (name, count) in omitted.into_iter().filter(|(_, count)| *count > 0) {
            self.attribution.details.push((name.into(), count.to_string()));
        }
    }

    /// How many bytes of further details certainly fit into the leaf.
    pub fn spare_leaf_bytes(&self, read_set: &ReadSet) -> usize {
        let principal = read_set.by.to_string();
        let details = self.attribution.details.iter().flat_map(|(name, value)| [name, value]);
        let texts =
            details.chain(&read_set.policies).chain([&self.attribution.request_id, &principal]);
        let text_bytes: usize = texts.map(|text| LENGTH_BYTES + text.len()).sum();
        let dependency_bytes: usize = dependencies(read_set)
            .take(DEPENDENCIES_MAX)
            .map(|dependency| 2 * LENGTH_BYTES + dependency.what.len() + dependency.id.len())
            .sum();
        let used = FIXED_BYTES + text_bytes + dependency_bytes + self.key_bytes(read_set);
        LEAF_BYTES_MAX.saturating_sub(used)
    }

    fn key_bytes(&self, read_set: &ReadSet) -> usize {
        let count = self.key_count(read_set);
        if count <= NAMED_KEYS_MAX {
            return count.max(1) * NAMED_KEY_BYTES_MAX;
        }
        if self.versions.is_empty() {
            return count * (UNNAMED_KEY_BYTES + KEY_NUMBERS_BYTES_MAX);
        }
        let numbers = self
            .versions
            .iter()
            .flat_map(|used| [used.version.0, used.items.into(), used.failed.into()]);
        let number_bytes: usize =
            numbers.map(|number| number.max(1).ilog2() as usize / 7 + 1).sum();
        count * UNNAMED_KEY_BYTES + number_bytes
    }

    /// The number of key versions that the operation used or, if it used none, looked up.
    fn key_count(&self, read_set: &ReadSet) -> usize {
        if !self.versions.is_empty() {
            return self.versions.len();
        }
        let mut keys = BTreeSet::new();
        let mut versions = Vec::new();
        for entry in &read_set.anchors {
            if let ReadSetEntry::Key { id, namespace, .. } = entry
                && read_set.namespace.as_ref() == Some(namespace)
            {
                keys.insert(id);
            } else if let ReadSetEntry::Version { key, .. } = entry {
                versions.push(key);
            }
        }
        for key in &versions {
            keys.remove(key);
        }
        keys.len() + versions.len()
    }
}

fn dependencies(read_set: &ReadSet) -> impl Iterator<Item = LeafDependency> {
    read_set.anchors.iter().filter_map(ReadSetEntry::to_leaf_dependency)
}
