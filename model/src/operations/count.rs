//! Counts key usage for a batch of operations and enforces usage limits.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use model_types::{KeyId, Time, Version};

use super::change::{Verdict, VersionUse};
use super::view::{self, Count, Usage};
use crate::at::WHOLE;
use crate::keys::{self, Key};
use crate::machine::{Applying, Broken, Records, Stop};

/// Caches usage counters, so that each record is read and written only once per batch.
#[derive(Default)]
pub(super) struct Counts {
    usage: BTreeMap<(KeyId, Version), Usage>,
    /// The keys that encrypted or signed data in this batch, whose limits must be checked.
    keys: BTreeMap<KeyId, Option<Key>>,
    /// The counter values before the current request, for rollback if it exceeds a limit.
    undo: Vec<((KeyId, Version), Usage)>,
}

impl Counts {
    /// Adds a request's usage to the counters. If it exceeds a limit, none of its items are
    /// counted.
    pub(super) fn count(
        &mut self,
        records: &impl Records,
        versions: &[VersionUse],
        now: Time,
    ) -> Result<Verdict, Broken> {
        self.undo.clear();
        for used in versions.iter().filter(|used| used.items > used.failed) {
            let of_version = self.add(records, used.version, used, now)?;
            let of_key = self.add(records, WHOLE, used, now)?;
            if used.protected == 0 {
                continue;
            }
            let key = match self.keys.entry(used.key) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => place.insert(keys::view::key_by_id(records, used.key)?),
            };
            let verdict =
                key.as_ref().map_or(Verdict::Stands, |key| judge(key, of_key, of_version));
            if verdict != Verdict::Stands {
                self.usage.extend(self.undo.drain(..).rev());
                return Ok(verdict);
            }
        }
        Ok(Verdict::Stands)
    }

    /// Adds `used` to one counter and returns the new total that usage limits apply to.
    fn add(
        &mut self,
        records: &impl Records,
        version: Version,
        used: &VersionUse,
        now: Time,
    ) -> Result<Count, Broken> {
        let usage = match self.usage.entry((used.key, version)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(view::usage(records, used.key, version)?),
        };
        self.undo.push(((used.key, version), *usage));
        let plus = |count: Count, uses: u16, bytes: u32| Count {
            uses: count.uses.saturating_add(uses.into()),
            bytes: count.bytes.saturating_add(bytes.into()),
        };
        *usage = Usage {
            all: plus(usage.all, used.items - used.failed, used.bytes),
            protected: plus(usage.protected, used.protected, used.protected_bytes),
            last: Some(now),
        };
        Ok(usage.protected)
    }
}

fn judge(key: &Key, of_key: Count, of_version: Count) -> Verdict {
    let passes = |limit: Option<u64>, count| limit.is_some_and(|limit| count > limit);
    let limits = key.life.limits;
    if passes(limits.uses, of_key.uses) || passes(limits.bytes, of_key.bytes) {
        Verdict::LimitReached
    } else if passes(key.algorithm.messages_max(), of_version.uses) {
        Verdict::BoundReached
    } else {
        Verdict::Stands
    }
}

impl<R: Records> Applying<'_, R> {
    pub(super) fn put_counts(&mut self, counts: Counts) -> Result<(), Stop> {
        for ((key, version), usage) in counts.usage {
            self.draft.put(view::place(key, version), &usage);
        }
        counts.keys.into_values().flatten().try_for_each(|key| self.notice_wear(key))
    }
}
