//! Counts, for each KEK epoch, the key versions it currently wraps and its total wrap operations.

use model_types::{Epoch, KeyId, Version};

use super::record_keys as at;
use super::state::Wraps;
use super::view;
use crate::cluster::KEK_POLICY_FORMAT;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Records, Stop};

/// Whether a key version is added to or removed from a KEK epoch's index.
#[derive(Clone, Copy)]
pub(crate) enum Counting {
    Comes,
    Leaves,
}

impl<R: Records> Applying<'_, R> {
    /// Updates the index and the count of the key versions that a KEK epoch wraps.
    pub(crate) fn count_under(
        &mut self,
        epoch: Epoch,
        id: KeyId,
        version: Version,
        counting: Counting,
    ) -> Result<(), Stop> {
        let record = at::under_count(epoch);
        let live = read::<u64>(&self.draft, &record)?.unwrap_or(0);
        let live = match counting {
            Counting::Comes => {
                self.draft.put(at::under(epoch, id, version), &());
                live + 1
            }
            Counting::Leaves => {
                self.draft.remove(at::under(epoch, id, version));
                live.checked_sub(1)
                    .ok_or_else(|| Broken(format!("the count of epoch {epoch} is below zero")))?
            }
        };
        self.draft.put(record, &live);
        Ok(())
    }

    /// Adds to a KEK epoch's total number of wrap operations. Does nothing before state format 3.
    pub(crate) fn count_wraps(&mut self, epoch: Epoch, more: Wraps) -> Result<(), Stop> {
        if more.all > 0 && self.cluster()?.format >= KEK_POLICY_FORMAT {
            let record = at::wraps(epoch);
            let Wraps { all, moved } = read(&self.draft, &record)?.unwrap_or_default();
            let (all, moved) = (all.saturating_add(more.all), moved.saturating_add(more.moved));
            self.draft.put(record, &Wraps { all, moved });
        }
        Ok(())
    }

    /// Initializes each KEK epoch's wrap count to the number of versions it currently wraps, which
    /// is a lower bound.
    pub(crate) fn begin_to_count_wraps(&mut self) -> Result<(), Stop> {
        for epoch in view::epochs(&self.draft)? {
            let all = view::count_under(&self.draft, epoch.epoch)?;
            if all > 0 {
                self.draft.put(at::wraps(epoch.epoch), &Wraps { all, moved: 0 });
            }
        }
        Ok(())
    }
}
