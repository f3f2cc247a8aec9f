//! Triggers key rotation before random nonces risk colliding.
//!
//! If a key's algorithm uses short random nonces, the key is flagged for rotation once its primary
//! version has encrypted half the safe number of messages. The other half gives the cluster time to
//! rotate it.

use model_types::{KeyId, Version};

use crate::keys::lifecycle::LegacyKeyScan;
use crate::keys::record_keys as at;
use crate::keys::state::Key;
use crate::keys::view;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, StateReadError};
use crate::operations;

/// How many keys each periodic `Tick` command examines in the one-time search for keys that were
/// created before encryptions were counted.
const SCAN_BATCH_SIZE: usize = 1_000;

fn rotation_threshold(key: &Key, version: Version) -> Option<u64> {
    key.messages_max(version).map(|max| max / 2)
}

impl ApplyContext<'_> {
    pub(crate) fn reached_rotation_threshold(
        &self,
        key: &Key,
        version: Version,
    ) -> Result<bool, StateReadError> {
        let Some(threshold) = rotation_threshold(key, version) else { return Ok(false) };
        Ok(operations::view::usage(&self.draft, key.id, version)?.protected.uses >= threshold)
    }

    /// Flags a key for rotation if its primary version has encrypted half as many messages as
    /// random nonces safely allow. The key's revision does not change.
    pub(crate) fn flag_rotation_if_needed(&mut self, mut key: Key) -> Result<(), ApplyError> {
        if !key.lifecycle.needs_rotation && self.reached_rotation_threshold(&key, key.primary)? {
            key.lifecycle.needs_rotation = true;
            self.put_key(&key)?;
        }
        Ok(())
    }

    /// Applies the limit on encryptions per version to a raw AES key, once the key has encrypted for
    /// AWS's external key store. Other raw keys are exempt, because their clients may not store the
    /// version. The key's revision does not change.
    pub(crate) fn note_xks_encryption(&mut self, id: KeyId) -> Result<(), ApplyError> {
        match view::key_by_id(&self.draft, id)? {
            Some(mut key) if !key.lifecycle.extensions.has_xks_ciphertexts => {
                key.lifecycle.extensions.has_xks_ciphertexts = true;
                self.put_key(&key)?;
                self.flag_rotation_if_needed(key)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Flags keys that use short random nonces for rotation if their primary version predates usage
    /// counting (state format 4). Such a version has encrypted an unknown number of messages, and
    /// may be near the safe limit for random nonces.
    pub(crate) fn scan_legacy_keys(&mut self) -> Result<(), ApplyError> {
        let after = match read(&self.draft, &at::sweep())? {
            Some(LegacyKeyScan::After(id)) => Some(id),
            None if self.supports_lifecycle()? => None,
            Some(LegacyKeyScan::Done) | None => return Ok(()),
        };
        let keys = view::keys_by_id(&self.draft, after, SCAN_BATCH_SIZE)?;
        let last = keys.last().filter(|_| keys.len() == SCAN_BATCH_SIZE);
        self.draft.put(
            at::sweep(),
            &last.map_or(LegacyKeyScan::Done, |key| LegacyKeyScan::After(key.id)),
        );
        for key in keys.into_iter().filter(|key| key.lifecycle.latest.is_none()) {
            let Some(threshold) = rotation_threshold(&key, key.primary) else { continue };
            for version in (1..=key.primary.0).map(Version) {
                let mut usage = operations::view::usage(&self.draft, key.id, version)?;
                usage.protected.uses = usage.protected.uses.max(threshold);
                self.put_usage(key.id, version, usage)?;
            }
            self.flag_rotation_if_needed(key)?;
        }
        Ok(())
    }
}
