//! What is wrapped under an epoch now, and how much ever was.

use model_types::{Epoch, KeyId, Version};

use super::place as at;
use super::state::Wraps;
use super::view;
use crate::cluster::KEK_POLICY_FORMAT;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Records, Stop};

/// Whether a version begins to be under an epoch, or ends to be.
#[derive(Clone, Copy)]
pub(crate) enum Counting {
    Comes,
    Leaves,
}

impl<R: Records> Applying<'_, R> {
    /// Keeps the list and the count of what is wrapped under an epoch.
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

    /// How many blobs were ever wrapped under an epoch is known from the format on that counts them.
    pub(crate) fn count_wraps(&mut self, epoch: Epoch, more: Wraps) -> Result<(), Stop> {
        if more.all > 0 && self.cluster()?.format >= KEK_POLICY_FORMAT {
            let record = at::wraps(epoch);
            let Wraps { all, moved } = read(&self.draft, &record)?.unwrap_or_default();
            let (all, moved) = (all.saturating_add(more.all), moved.saturating_add(more.moved));
            self.draft.put(record, &Wraps { all, moved });
        }
        Ok(())
    }

    /// What is under the epochs now is the least that was wrapped under them before.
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
