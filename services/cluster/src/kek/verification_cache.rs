//! Caches the result of verifying signed records against the operator keys.
//!
//! The reconciler reads these records many times a second, and the state keeps the record of every
//! former member. Verifying them each time would take a growing share of a runtime thread.

use std::sync::Arc;

use trust::TrustRoot;

#[derive(Debug)]
pub(super) struct VerificationCache<Record, Verified> {
    verify: fn(&TrustRoot, &[Record]) -> Verified,
    last: Option<Entry<Record, Verified>>,
}

#[derive(Debug)]
struct Entry<Record, Verified> {
    pinned: Arc<TrustRoot>,
    records: Vec<Record>,
    verified: Verified,
}

impl<Record: Clone + PartialEq, Verified: Clone> VerificationCache<Record, Verified> {
    pub(super) const fn new(verify: fn(&TrustRoot, &[Record]) -> Verified) -> Self {
        Self { verify, last: None }
    }

    /// Returns the cached result, unless the records or the trusted operator keys have changed.
    pub(super) fn get(&mut self, pinned: &Arc<TrustRoot>, records: &[Record]) -> Verified {
        self.last.take_if(|last| last.pinned != *pinned || last.records != records);
        let entry = self.last.get_or_insert_with(|| Entry {
            pinned: Arc::clone(pinned),
            records: records.to_vec(),
            verified: (self.verify)(pinned, records),
        });
        entry.verified.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::test_members::operators;

    #[test]
    fn only_changed_records_or_operators_are_verified_again() {
        static CALLS: AtomicU32 = AtomicU32::new(0);
        let mut cache =
            VerificationCache::<u8, u32>::new(|_, _| CALLS.fetch_add(1, Ordering::Relaxed));
        let [before, after] = [(); 2].map(|()| Arc::new(operators(1, 1).1));
        let inputs = [(&before, 1), (&before, 1), (&before, 2), (&after, 2), (&after, 2)];
        assert_eq!(inputs.map(|(pinned, record)| cache.get(pinned, &[record])), [0, 0, 1, 2, 2]);
    }
}
