//! Marks on versions that were exposed when a slot was lost, and were re-wrapped since.

use model_types::{Epoch, KeyId, Version};

use super::state::Exposure;
use super::{place as at, view};
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Records, Stop};

impl<R: Records> Applying<'_, R> {
    /// A version goes over from one epoch to another: what could be opened stays known.
    pub(crate) fn mark_exposed(
        &mut self,
        exposures: &[Exposure],
        (from, to): (Epoch, Epoch),
        id: KeyId,
        version: Version,
    ) -> Result<(), Stop> {
        for exposure in exposures {
            let record = at::exposed(exposure.node, id, version);
            let leaves = exposure.epochs.contains(&from) && !exposure.epochs.contains(&to);
            if leaves && self.draft.get(&record)?.is_none() {
                self.draft.put(record, &());
                let count = at::exposed_count(exposure.node);
                let marked = read::<u64>(&self.draft, &count)?.unwrap_or(0);
                self.draft.put(count, &(marked + 1));
            }
        }
        Ok(())
    }

    /// There is nothing left of a version to open.
    pub(crate) fn unmark_exposed(&mut self, id: KeyId, version: Version) -> Result<(), Stop> {
        for exposure in view::exposures(&self.draft)? {
            let record = at::exposed(exposure.node, id, version);
            if self.draft.get(&record)?.is_some() {
                self.draft.remove(record);
                let count = at::exposed_count(exposure.node);
                let marked = read::<u64>(&self.draft, &count)?.unwrap_or(0);
                let left = marked.checked_sub(1).ok_or_else(|| {
                    Broken(format!("what node {} exposes counts below zero", exposure.node))
                })?;
                self.draft.put(count, &left);
            }
        }
        Ok(())
    }
}
