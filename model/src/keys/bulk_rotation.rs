//! Bulk rotation of keys, in id order, after a restore, a recovery or a lost HSM.

use model_types::{Epoch, KeyId, Version};
use serde::{Deserialize, Serialize};

use super::progress::BulkRotationProgress;
use super::state::{Key, WrappedMaterial};
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Reject, StateReadError};

/// A new version for a key. It is added only if `from` is still the key's latest version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NextVersion {
    pub key: KeyId,
    pub from: Version,
    pub wrapped: WrappedMaterial,
}

impl ApplyContext<'_> {
    /// Rotates each listed key, unless it was rotated or taken out of use in the meantime.
    pub(crate) fn rotate_batch(
        &mut self,
        active: Epoch,
        items: &[NextVersion],
    ) -> Result<(), ApplyError> {
        for NextVersion { key, from, wrapped } in items {
            if wrapped.epoch != active {
                return Err(Reject::StaleEpoch { active }.into());
            }
            let Some(key) = view::key_by_id(&self.draft, *key)? else { continue };
            if key.may_protect_again() && key.latest() == *from {
                self.rotate_to_next_version(key, wrapped)?;
            }
        }
        Ok(())
    }

    /// Whether a key's primary version dates from before a restore or recovery, or was exposed by a
    /// lost HSM. A bulk rotation skips a key while it is scheduled for destruction.
    pub(crate) fn has_missed_bulk_rotation(&self, key: &Key) -> Result<bool, ApplyError> {
        if key.is_left_to_owner() {
            return Ok(false);
        }
        let primary = self.load_version(key, key.primary)?;
        let successions = crate::view::successions(&self.draft)?;
        let exposures = crate::view::exposures(&self.draft)?;
        Ok(successions.last().is_some_and(|last| primary.created_at <= last.at)
            || crate::view::exposed_at(&self.draft, &exposures, key.id, &primary)?.is_some())
    }

    /// Records which keys a bulk rotation skipped because rotating them automatically would break
    /// their users. Their owners must rotate them manually.
    ///
    /// Only nodes of release 0.2.0 read these records. Later releases use
    /// [`crate::view::key_follow_up`].
    pub(crate) fn record_skipped_rotations(
        &mut self,
        progress: &BulkRotationProgress,
        (upto, passed): (Option<KeyId>, u64),
        needs_version: impl Fn(&Self, &Key) -> Result<bool, StateReadError>,
    ) -> Result<(), ApplyError> {
        if !self.supports_lifecycle()? {
            return Ok(());
        }
        // Read the batch's range of key ids page by page. It can hold more keys than the leader
        // counted, because keys may have been created after the leader prepared the batch.
        let mut after = progress.upto;
        let page = usize::try_from(passed).unwrap_or(1).max(1);
        while after < upto {
            let keys = view::keys_by_id(&self.draft, after, page)?;
            after = keys.last().map_or(upto, |key| Some(key.id));
            for key in keys.iter().filter(|key| Some(key.id) <= upto) {
                let is_pending = key.is_rotated_by_its_owner() && key.may_protect_again();
                if is_pending && needs_version(self, key)? {
                    self.draft.put(at::skipped_rotation(key.id), &key.latest());
                }
            }
        }
        Ok(())
    }
}
