//! Caches whether the HSM slot holds each KEK.
//!
//! A request can query the slot while the reconciler imports or destroys a KEK. An answer is cached
//! only if nothing changed during the query, so that it cannot replace newer knowledge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use hsm::HsmError;
use model_types::KekId;

use crate::lock::lock;

#[derive(Debug, Default)]
pub(super) struct KekPresence(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    is_present: BTreeMap<KekId, bool>,
    changes: u64,
}

impl KekPresence {
    /// Awaits `query` and caches its answer, unless the answer for this KEK is already cached.
    pub(super) async fn query_if_unknown(
        &self,
        kek: KekId,
        query: impl Future<Output = Result<bool, HsmError>>,
    ) -> Result<(), HsmError> {
        let changes = {
            let entries = lock(&self.0);
            if entries.is_present.contains_key(&kek) {
                return Ok(());
            }
            entries.changes
        };
        let is_present = query.await?;
        let mut entries = lock(&self.0);
        if entries.changes == changes {
            entries.is_present.insert(kek, is_present);
        }
        Ok(())
    }

    /// Records that the KEK was just imported or destroyed.
    pub(super) fn set(&self, kek: KekId, is_present: bool) {
        let mut entries = lock(&self.0);
        entries.changes += 1;
        entries.is_present.insert(kek, is_present);
    }

    pub(super) fn clear(&self) {
        let mut entries = lock(&self.0);
        entries.changes += 1;
        entries.is_present.clear();
    }

    /// Returns the KEKs that the slot is known to hold.
    pub(super) fn present(&self) -> BTreeSet<KekId> {
        let entries = lock(&self.0);
        entries.is_present.iter().filter(|(_, present)| **present).map(|(kek, _)| *kek).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEK: KekId = KekId([1; 16]);

    #[tokio::test]
    async fn an_answer_from_before_a_change_is_discarded() {
        let destroy = |presence: &KekPresence| presence.set(KEK, false);
        for change in [destroy, KekPresence::clear] {
            let presence = KekPresence::default();
            let overtaken = async {
                change(&presence);
                Ok(true)
            };
            presence.query_if_unknown(KEK, overtaken).await.unwrap();
            assert!(presence.present().is_empty());
        }
    }

    #[tokio::test]
    async fn the_first_answer_is_cached() {
        let presence = KekPresence::default();
        for answer in [true, false] {
            presence.query_if_unknown(KEK, async { Ok(answer) }).await.unwrap();
        }
        assert_eq!(presence.present(), [KEK].into());
    }
}
