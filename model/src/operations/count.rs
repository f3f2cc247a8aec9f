//! Counts key usage for a batch of operations and enforces usage limits.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use model_types::{KeyId, Time, Version};

use super::change::{CommitVerdict, VersionUse};
use super::counters::KeyCounters;
use super::view::{Count, Usage};
use crate::SignatureInChange;
use crate::at::WHOLE_KEY;
use crate::keys::{self, Key};
use crate::machine::{ApplyContext, ApplyError, Change, Records, Reject, StateReadError};

/// Caches usage counters, so that each record is read and written only once per batch.
#[derive(Default)]
pub(super) struct BatchUsage {
    counters: BTreeMap<KeyId, KeyCounters>,
    /// The keys that encrypted or signed data in this batch, whose limits must be checked.
    keys: BTreeMap<KeyId, Option<Box<Key>>>,
    /// Current keys that were already read, so that they need not be read again.
    known_keys: BTreeMap<KeyId, Box<Key>>,
    /// The counter values before the current request, for rollback if it exceeds a limit.
    undo: Vec<((KeyId, Version), Usage)>,
}

impl BatchUsage {
    pub(super) fn with_keys(known_keys: BTreeMap<KeyId, Box<Key>>) -> Self {
        Self { known_keys, ..Self::default() }
    }

    /// Adds a request to the usage counters of the keys that it used. If that would exceed a key's
    /// usage limit, no part of the request is counted.
    pub(super) fn count(
        &mut self,
        records: &dyn Records,
        versions: &[VersionUse],
        now: Time,
    ) -> Result<CommitVerdict, StateReadError> {
        self.undo.clear();
        for used in versions.iter().filter(|used| used.items > used.failed) {
            let version_total = self.add(records, used.version, used, now)?;
            let key_total = self.add(records, WHOLE_KEY, used, now)?;
            if used.protected == 0 {
                continue;
            }
            let key = match self.keys.entry(used.key) {
                Entry::Occupied(occupied) => occupied.into_mut(),
                Entry::Vacant(vacant) => vacant.insert(match self.known_keys.remove(&used.key) {
                    Some(key) => Some(key),
                    None => keys::view::key_by_id(records, used.key)?.map(Box::new),
                }),
            };
            let verdict = key.as_ref().map_or(CommitVerdict::Stands, |key| {
                check_limits(key, key_total, (used.version, version_total))
            });
            if verdict != CommitVerdict::Stands {
                while let Some(((key, version), before)) = self.undo.pop() {
                    *self.counters(records, key)?.counter(records, version)? = before;
                }
                return Ok(verdict);
            }
        }
        Ok(CommitVerdict::Stands)
    }

    /// Adds `used` to the usage counter of one key or key version. Returns the counter's new total
    /// of operations that protect data, such as encryption, for comparison with the usage limits.
    fn add(
        &mut self,
        records: &dyn Records,
        version: Version,
        used: &VersionUse,
        now: Time,
    ) -> Result<Count, StateReadError> {
        let usage = self.counters(records, used.key)?.counter(records, version)?;
        let before = *usage;
        let plus = |count: Count, uses: u16, bytes: u32| Count {
            uses: count.uses.saturating_add(uses.into()),
            bytes: count.bytes.saturating_add(bytes.into()),
        };
        *usage = Usage {
            all: plus(usage.all, used.items - used.failed, used.bytes),
            protected: plus(usage.protected, used.protected, used.protected_bytes),
            last: Some(now),
        };
        let protected = usage.protected;
        self.undo.push(((used.key, version), before));
        Ok(protected)
    }

    fn counters(
        &mut self,
        records: &dyn Records,
        key: KeyId,
    ) -> Result<&mut KeyCounters, StateReadError> {
        Ok(match self.counters.entry(key) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(KeyCounters::load(records, key)?),
        })
    }
}

fn check_limits(
    key: &Key,
    key_total: Count,
    (version, version_total): (Version, Count),
) -> CommitVerdict {
    let exceeds = |limit: Option<u64>, count| limit.is_some_and(|limit| count > limit);
    let limits = key.lifecycle.limits;
    if exceeds(limits.uses, key_total.uses) || exceeds(limits.bytes, key_total.bytes) {
        CommitVerdict::LimitReached
    } else if exceeds(key.messages_max(version), version_total.uses) {
        CommitVerdict::BoundReached
    } else {
        CommitVerdict::Stands
    }
}

/// Whether the key's usage limits and the version's limit on messages allow one more encryption.
pub fn may_encrypt_again(
    records: &dyn Records,
    key: KeyId,
    version: Version,
) -> Result<bool, StateReadError> {
    let smallest = VersionUse {
        key,
        version,
        items: 1,
        failed: 0,
        protected: 1,
        bytes: 1,
        protected_bytes: 1,
    };
    Ok(BatchUsage::default().count(records, &[smallest], Time::default())? == CommitVerdict::Stands)
}

impl From<SignatureInChange> for VersionUse {
    fn from(SignatureInChange { key, version, bytes }: SignatureInChange) -> Self {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        Self { key, version, items: 1, failed: 0, protected: 1, bytes, protected_bytes: bytes }
    }
}

impl ApplyContext<'_> {
    /// From format 7 on, counts the signature in a change like a cryptographic operation.
    pub(crate) fn count_signature(&mut self, change: &Change) -> Result<(), ApplyError> {
        let Some(signature) = change.signature() else { return Ok(()) };
        if !self.has_format_7()? {
            return Ok(());
        }
        let mut counts = BatchUsage::default();
        if counts.count(&self.draft, &[signature.into()], self.now)? != CommitVerdict::Stands {
            return Err(Reject::LimitReached.into());
        }
        self.put_counts(counts)
    }

    pub(super) fn put_counts(&mut self, counts: BatchUsage) -> Result<(), ApplyError> {
        let has_format_7 = !counts.counters.is_empty() && self.has_format_7()?;
        for counters in counts.counters.into_values() {
            self.put_counters(counters, has_format_7)?;
        }
        counts.keys.into_values().flatten().try_for_each(|key| self.flag_rotation_if_needed(*key))
    }
}
