//! New versions for every key, in the order of the keys' ids: after a succession, and after a slot was
//! lost.

use model_types::{Epoch, KeyId, Version};
use serde::{Deserialize, Serialize};

use super::progress::Progress;
use super::state::{Key, Wrapped};
use super::{place as at, view};
use crate::machine::{Applying, Broken, Records, Reject, Stop};

/// The next version of a key, if `from` is still its latest one.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NextVersion {
    pub key: KeyId,
    pub from: Version,
    pub wrapped: Wrapped,
}

impl<R: Records> Applying<'_, R> {
    /// Gives keys their next versions, where `from` is still the latest one.
    pub(crate) fn take_next_versions(
        &mut self,
        active: Epoch,
        items: &[NextVersion],
    ) -> Result<(), Stop> {
        for NextVersion { key, from, wrapped } in items {
            if wrapped.epoch != active {
                return Err(Reject::StaleEpoch { active }.into());
            }
            let Some(key) = view::key_by_id(&self.draft, *key)? else { continue };
            if key.may_protect_again() && key.latest() == *from {
                self.take_next_version(key, wrapped)?;
            }
        }
        Ok(())
    }

    /// Writes down which of the `passed` keys after `progress` needed a version that only their owners may give.
    ///
    /// Only nodes of 0.2.0 read these records. Later ones use [`crate::view::key_follow_up`].
    pub(crate) fn note_left_out(
        &mut self,
        progress: &Progress,
        (upto, passed): (Option<KeyId>, u64),
        needs_version: impl Fn(&Self, &Key) -> Result<bool, Broken>,
    ) -> Result<(), Stop> {
        if !self.knows_life()? {
            return Ok(());
        }
        // Keys that were made since the leader looked can make it more than one page.
        let (mut after, page) = (progress.upto, usize::try_from(passed).unwrap_or(1).max(1));
        while after < upto {
            let keys = view::keys_by_id(&self.draft, after, page)?;
            after = keys.last().map_or(upto, |key| Some(key.id));
            for key in keys.iter().filter(|key| Some(key.id) <= upto) {
                let waits = key.is_rotated_by_its_owner() && key.may_protect_again();
                if waits && needs_version(self, key)? {
                    self.draft.put(at::left_out(key.id), &key.latest());
                }
            }
        }
        Ok(())
    }
}
