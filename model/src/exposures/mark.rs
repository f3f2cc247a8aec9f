//! Tracks key versions that were re-wrapped under a new KEK but remain at risk (exposed), because a
//! lost HSM can unwrap their old copies.

use model_types::{Epoch, KeyId, Version};

use super::state::Exposure;
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Records, StateReadError};

impl ApplyContext<'_> {
    /// Marks a key version as exposed when it is re-wrapped and a lost HSM holds its previous KEK.
    /// The version stays at risk, because that HSM can still unwrap old copies of it.
    pub(crate) fn mark_exposed(
        &mut self,
        exposures: &[Exposure],
        (from, to): (Epoch, Epoch),
        id: KeyId,
        version: Version,
    ) -> Result<(), ApplyError> {
        for exposure in exposures {
            let record = at::exposed(exposure.node, id, version);
            let leaves_exposed_epoch =
                exposure.epochs.contains(&from) && !exposure.epochs.contains(&to);
            if leaves_exposed_epoch && self.draft.get(&record)?.is_none() {
                self.draft.put(record, &());
                let count = at::exposed_count(exposure.node);
                let marked = read::<u64>(&self.draft, &count)?.unwrap_or(0);
                self.draft.put(count, &(marked + 1));
            }
        }
        Ok(())
    }

    /// When a key version's material is deleted, removes the records that say that a lost HSM could
    /// unwrap it.
    pub(crate) fn unmark_exposed(&mut self, id: KeyId, version: Version) -> Result<(), ApplyError> {
        for exposure in view::exposures(&self.draft)? {
            let record = at::exposed(exposure.node, id, version);
            if self.draft.get(&record)?.is_some() {
                self.draft.remove(record);
                let count = at::exposed_count(exposure.node);
                let marked = read::<u64>(&self.draft, &count)?.unwrap_or(0);
                let left = marked.checked_sub(1).ok_or_else(|| {
                    StateReadError(format!(
                        "the count of versions exposed by node {} is below zero",
                        exposure.node
                    ))
                })?;
                self.draft.put(count, &left);
            }
        }
        Ok(())
    }
}
