//! Applies tombstones (records of the keys that a cluster disabled or destroyed) when its backup is
//! restored, so that those keys stay unusable.

use std::collections::BTreeSet;

use model_types::{KeyId, Time, Version};

use super::pages::pages;
use super::state::{SuccessionPlan, Tombstone, TombstoneState, Tombstones};
use crate::keys::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use crate::keys::{Key, KeyState, KeyVersion, view};
use crate::machine::{ApplyContext, ApplyError, Records};

impl ApplyContext<'_> {
    /// After a restore, disables or destroys the keys and key versions in `tombstones`, which lists
    /// those that the old cluster had disabled or destroyed.
    pub(super) fn apply_tombstones(
        &mut self,
        records: &dyn Records,
        tombstones: &Tombstones,
        plan: &SuccessionPlan,
    ) -> Result<(), ApplyError> {
        // `tombstones` lists the keys that the old cluster had disabled or destroyed. If the list
        // is older than the backup being restored, it may be outdated, and is not allowed to
        // schedule or cancel a key's destruction.
        let is_authoritative = tombstones.index >= plan.index;
        for tombstone @ Tombstone { key, version, forbidden, .. } in &tombstones.list {
            if self.supports_lifecycle()? && self.restore_lifecycle(tombstone)? {
                continue;
            }
            // Skip a key that is not in the restored state: it was created after the backup was
            // taken.
            let Some(restored_key) = view::key_by_id(&self.draft, *key)? else { continue };
            // Repeat a destruction at its original time, which a destruction certificate states.
            let restored_at = self.now;
            self.now = tombstone.destroyed_at.unwrap_or(restored_at);
            match version {
                None => self.apply_key_tombstone(restored_key, *forbidden, is_authoritative)?,
                Some(version) => {
                    let stored = view::version(&self.draft, *key, *version)?;
                    if let Some(stored) = stored {
                        self.apply_version_tombstone(
                            restored_key,
                            &stored,
                            *forbidden,
                            is_authoritative,
                        )?;
                    }
                }
            }
            self.now = restored_at;
        }
        for revocation in &tombstones.certificates {
            self.add_revocation(*revocation)?;
        }
        if is_authoritative {
            let listed = tombstones
                .list
                .iter()
                .map(|tombstone| (tombstone.key, tombstone.version))
                .collect();
            self.cancel_unlisted_destructions(records, &listed)?;
        }
        Ok(())
    }

    /// Marks a restored key or key version as compromised, deactivated or suspended, if `tombstone`
    /// says that it was so in the old cluster. Returns `true` if it need not also be disabled or
    /// destroyed.
    fn restore_lifecycle(&mut self, tombstone: &Tombstone) -> Result<bool, ApplyError> {
        let Some(mut key) = view::key_by_id(&self.draft, tombstone.key)? else { return Ok(true) };
        let suspends = |state| tombstone.still_processes && state == KeyState::Enabled;
        let state = match tombstone.version {
            None => {
                let before = key.clone();
                match &tombstone.final_phase {
                    Some(phase) => key.lifecycle_mut().restore_final_phase(phase),
                    None if suspends(key.state) => key.state = KeyState::Suspended,
                    None => {}
                }
                if key != before {
                    self.save_key_with_receipt(key.clone())?;
                }
                key.state
            }
            Some(version) => {
                let Some(mut stored) = view::version(&self.draft, key.id, version)? else {
                    return Ok(true);
                };
                let before = stored.clone();
                match &tombstone.final_phase {
                    Some(phase) => stored.lifecycle_mut().restore_final_phase(phase),
                    None if suspends(stored.state) => stored.state = KeyState::Suspended,
                    None => {}
                }
                if stored != before {
                    self.save_version(&key, stored.clone())?;
                    self.save_key_with_receipt(key)?;
                }
                stored.state
            }
        };
        Ok(tombstone.still_processes
            && matches!(state, KeyState::Suspended | KeyState::Deactivated | KeyState::Compromised))
    }

    fn apply_key_tombstone(
        &mut self,
        key: Key,
        imposed: TombstoneState,
        is_authoritative: bool,
    ) -> Result<(), ApplyError> {
        match state_after_tombstone(key.state, imposed, is_authoritative) {
            None => Ok(()),
            Some(_) if imposed == TombstoneState::Destroyed => self.destroy_key(key.id),
            Some(state) => self.save_key_with_receipt(Key { state, ..key }).map(drop),
        }
    }

    fn apply_version_tombstone(
        &mut self,
        key: Key,
        stored: &KeyVersion,
        imposed: TombstoneState,
        is_authoritative: bool,
    ) -> Result<(), ApplyError> {
        match state_after_tombstone(stored.state, imposed, is_authoritative) {
            None => return Ok(()),
            Some(_) if imposed == TombstoneState::Destroyed => {
                self.destroy_version(&key, stored.version)?;
            }
            Some(state) => drop(self.save_version(&key, KeyVersion { state, ..stored.clone() })?),
        }
        self.save_key_with_receipt(key).map(drop)
    }

    /// Cancels key destructions that are scheduled in the restored backup, but missing from the old
    /// cluster's more recent list of disabled and destroyed keys. Their absence means that they
    /// were cancelled after the backup was taken.
    fn cancel_unlisted_destructions(
        &mut self,
        records: &dyn Records,
        listed: &BTreeSet<(KeyId, Option<Version>)>,
    ) -> Result<(), ApplyError> {
        for kind in [ScheduledAction::DestroyKey, ScheduledAction::DestroyVersion] {
            for page in pages(records, at::all_due(kind)) {
                for (record, _) in page? {
                    let (_, id, version) = at::parse_due(&record)?;
                    let is_whole_key = version == WHOLE_KEY;
                    if listed.contains(&(id, (!is_whole_key).then_some(version))) {
                        continue;
                    }
                    let Some(key) = view::key_by_id(&self.draft, id)? else { continue };
                    if is_whole_key {
                        self.apply_key_tombstone(key, TombstoneState::Disabled, true)?;
                    } else if let Some(stored) = view::version(&self.draft, id, version)? {
                        self.apply_version_tombstone(key, &stored, TombstoneState::Disabled, true)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the state that a restored key must get, given that the old cluster had disabled or
/// destroyed it, or had scheduled its destruction. Returns `None` if the restored state can stay.
fn state_after_tombstone(
    state: KeyState,
    imposed: TombstoneState,
    is_authoritative: bool,
) -> Option<KeyState> {
    let next = match imposed {
        _ if state.destroyed_at().is_some() => state,
        TombstoneState::Destroyed => KeyState::Destroyed { at: Time::default() },
        _ if !is_authoritative && state.destroy_at().is_some() => state,
        TombstoneState::DestructionScheduled { at } if is_authoritative => {
            KeyState::DestructionScheduled { at }
        }
        TombstoneState::DestructionScheduled { .. } | TombstoneState::Disabled => {
            KeyState::Disabled
        }
    };
    (next != state).then_some(next)
}
