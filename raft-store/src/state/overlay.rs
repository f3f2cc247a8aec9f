//! Lets each log entry in a batch see the not yet written changes of earlier entries.
//!
//! The underlying store does not change during a batch, so its scans are cached. Many entries repeat
//! the same one, such as that for the next idempotency record to expire.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;

use model::{Changes, Record, Records, StateReadError, scan_over};

#[derive(Debug)]
pub(crate) struct Overlay<'a, R> {
    base: &'a R,
    changes: Cow<'a, Changes>,
    scan_cache: RefCell<BTreeMap<ScanKey, CachedScan>>,
}

/// The prefix of a scan, and the key it starts after.
type ScanKey = (Vec<u8>, Option<Vec<u8>>);

/// A cached scan result and the limit it was read with.
#[derive(Debug)]
struct CachedScan {
    limit: usize,
    records: Vec<Record>,
}

impl<'a, R: Records> Overlay<'a, R> {
    pub(super) fn new(base: &'a R) -> Self {
        Self::with(base, Cow::Owned(Changes::new()))
    }

    /// Creates a view of `base` with existing `changes` applied on top.
    pub(crate) fn with_changes(base: &'a R, changes: &'a Changes) -> Self {
        Self::with(base, Cow::Borrowed(changes))
    }

    fn with(base: &'a R, changes: Cow<'a, Changes>) -> Self {
        Self { base, changes, scan_cache: RefCell::default() }
    }

    pub(super) fn extend(&mut self, changes: Changes) {
        if self.changes.is_empty() {
            self.changes = Cow::Owned(changes);
        } else {
            self.changes.to_mut().extend(changes);
        }
    }

    pub(super) fn into_changes(self) -> Changes {
        self.changes.into_owned()
    }

    fn scan_base(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let scan_key = (prefix.to_vec(), after.map(<[u8]>::to_vec));
        let mut scanned = self.scan_cache.borrow_mut();
        let enough =
            |cached: &&CachedScan| limit <= cached.limit || cached.records.len() < cached.limit;
        if let Some(cached) = scanned.get(&scan_key).filter(enough) {
            return Ok(cached.records.iter().take(limit).cloned().collect());
        }
        // If the cached scan result was too short, read at least twice as many records this time.
        // When each log entry in a batch deletes the first records of a range, the next one must
        // scan further, and would otherwise always miss the cache.
        let read_ahead = scanned
            .get(&scan_key)
            .map_or(limit, |cached| limit.max(cached.limit.saturating_mul(2)));
        let records = self.base.scan(prefix, after, read_ahead)?;
        let requested = records.iter().take(limit).cloned().collect();
        scanned.insert(scan_key, CachedScan { limit: read_ahead, records });
        Ok(requested)
    }
}

impl<R: Records> Records for Overlay<'_, R> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        self.changes.get(key).map_or_else(|| self.base.get(key), |change| Ok(change.clone()))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        scan_over(&self.changes, prefix, after, limit, |limit| self.scan_base(prefix, after, limit))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::{Changes, Records};
    use proptest::prelude::*;

    use super::Overlay;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(1_u8..4, 1..4)
    }

    proptest! {
        #[test]
        fn an_overlay_reads_like_a_map_with_the_changes_made(
            below in prop::collection::btree_map(key(), prop::collection::vec(any::<u8>(), 0..2), 0..20),
            changes in prop::collection::btree_map(key(), prop::option::of(Just(vec![9])), 0..20),
            prefix in prop::collection::vec(1_u8..4, 0..2),
            after in prop::option::of(key()),
            limit in 0_usize..10,
        ) {
            let mut overlay = Overlay::new(&below);
            overlay.extend(changes.clone());
            let mut expected: BTreeMap<Vec<u8>, Vec<u8>> = below.clone();
            for (key, change) in &changes as &Changes {
                match change {
                    Some(value) => expected.insert(key.clone(), value.clone()),
                    None => expected.remove(key),
                };
            }
            let after = after.as_deref();
            // Vary the limit, to test both cache hits and scans that go past the cached result.
            for limit in [limit, limit, limit + 3, limit + 1] {
                let found = overlay.scan(&prefix, after, limit).unwrap();
                prop_assert_eq!(found, expected.scan(&prefix, after, limit).unwrap());
            }
            for _ in 0..2 {
                for key in below.keys().chain(changes.keys()) {
                    prop_assert_eq!(overlay.get(key).unwrap(), expected.get(key).cloned());
                }
            }
            prop_assert_eq!(overlay.into_changes(), changes);
        }
    }
}
