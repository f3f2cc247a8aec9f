//! Counts, for each KEK epoch, the key versions it currently wraps and its total wrap operations.

use model_types::{Epoch, KeyId, Version};

use super::record_keys as at;
use super::state::WrapCounts;
use super::view;
use crate::cluster::KEK_POLICY_FORMAT;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, StateReadError};

/// Whether to add a key version to, or remove it from, the index of key versions wrapped under a
/// KEK epoch.
#[derive(Clone, Copy)]
pub(crate) enum EpochIndexUpdate {
    Add,
    Remove,
}

impl ApplyContext<'_> {
    /// Updates the index and the count of the key versions that a KEK epoch wraps.
    pub(crate) fn update_epoch_index(
        &mut self,
        epoch: Epoch,
        id: KeyId,
        version: Version,
        update: EpochIndexUpdate,
    ) -> Result<(), ApplyError> {
        let record = at::under_count(epoch);
        let live = read::<u64>(&self.draft, &record)?.unwrap_or(0);
        let live = match update {
            EpochIndexUpdate::Add => {
                self.draft.put(at::under(epoch, id, version), &());
                live + 1
            }
            EpochIndexUpdate::Remove => {
                self.draft.remove(at::under(epoch, id, version));
                live.checked_sub(1).ok_or_else(|| {
                    StateReadError(format!("the count of epoch {epoch} is below zero"))
                })?
            }
        };
        self.draft.put(record, &live);
        Ok(())
    }

    /// Adds to a KEK epoch's total number of wrap operations. Does nothing before state format 3.
    pub(crate) fn count_wraps(
        &mut self,
        epoch: Epoch,
        added: WrapCounts,
    ) -> Result<(), ApplyError> {
        if added.all > 0 && self.cluster()?.format >= KEK_POLICY_FORMAT {
            let record = at::wraps(epoch);
            let WrapCounts { all, moved } = read(&self.draft, &record)?.unwrap_or_default();
            let all = all.saturating_add(added.all);
            let moved = moved.saturating_add(added.moved);
            self.draft.put(record, &WrapCounts { all, moved });
        }
        Ok(())
    }

    /// Initializes each KEK's counter of wrap operations when the cluster upgrades to a state
    /// format that has such counters. The true number of past operations is unknown, so the counter
    /// starts at the number of key versions that are currently wrapped under that KEK.
    pub(crate) fn init_wrap_counts(&mut self) -> Result<(), ApplyError> {
        for epoch in view::epochs(&self.draft)? {
            let all = view::count_under_epoch(&self.draft, epoch.epoch)?;
            if all > 0 {
                self.draft.put(at::wraps(epoch.epoch), &WrapCounts { all, moved: 0 });
            }
        }
        Ok(())
    }
}
