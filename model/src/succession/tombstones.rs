//! Applies tombstones, so that keys disabled or destroyed in the old cluster stay so after a
//! restore.

use std::collections::BTreeSet;

use model_types::{KeyId, Time, Version};

use super::pages::pages;
use super::state::{Forbidden, Plan, Tombstone, Tombstones};
use crate::keys::record_keys::{self as at, Due, WHOLE};
use crate::keys::{Key, KeyState, KeyVersion, view};
use crate::machine::{Applying, Records, Stop};

impl<R: Records> Applying<'_, R> {
    /// Disables or destroys the restored keys and versions that the tombstone list names.
    pub(super) fn bury(
        &mut self,
        records: &R,
        tombstones: &Tombstones,
        plan: &Plan,
    ) -> Result<(), Stop> {
        // A tombstone list at least as new as the backup is authoritative. An older list cannot
        // schedule or cancel a destruction.
        let current = tombstones.index >= plan.index;
        for stone @ Tombstone { key, version, forbidden, .. } in &tombstones.list {
            if self.knows_life()? && self.restore_lifecycle(stone)? {
                continue;
            }
            // A key that is missing here was created after the backup.
            let Some(found) = view::key_by_id(&self.draft, *key)? else { continue };
            match version {
                None => self.bury_key(found, *forbidden, current)?,
                Some(version) => {
                    let held = view::version(&self.draft, *key, *version)?;
                    if let Some(held) = held {
                        self.bury_version(found, &held, *forbidden, current)?;
                    }
                }
            }
        }
        if current {
            let named = tombstones.list.iter().map(|stone| (stone.key, stone.version)).collect();
            self.cancel_unnamed(records, &named)?;
        }
        Ok(())
    }

    /// Restores a compromise, deactivation or suspension. Returns whether that satisfies the tombstone.
    fn restore_lifecycle(&mut self, stone: &Tombstone) -> Result<bool, Stop> {
        let Some(mut key) = view::key_by_id(&self.draft, stone.key)? else { return Ok(true) };
        let suspends = |state| stone.still_processes && state == KeyState::Enabled;
        let state = match stone.version {
            None => {
                let before = key.clone();
                match &stone.final_phase {
                    Some(phase) => key.standing().end_in(phase),
                    None if suspends(key.state) => key.state = KeyState::Suspended,
                    None => {}
                }
                if key != before {
                    self.changed(key.clone())?;
                }
                key.state
            }
            Some(version) => {
                let Some(mut held) = view::version(&self.draft, key.id, version)? else {
                    return Ok(true);
                };
                let before = held.clone();
                match &stone.final_phase {
                    Some(phase) => held.standing().end_in(phase),
                    None if suspends(held.state) => held.state = KeyState::Suspended,
                    None => {}
                }
                if held != before {
                    self.version_changed(&key, held.clone())?;
                    self.changed(key)?;
                }
                held.state
            }
        };
        Ok(stone.still_processes
            && matches!(state, KeyState::Suspended | KeyState::Deactivated | KeyState::Compromised))
    }

    fn bury_key(&mut self, key: Key, as_of: Forbidden, current: bool) -> Result<(), Stop> {
        match buried(key.state, as_of, current) {
            None => Ok(()),
            Some(_) if as_of == Forbidden::Destroyed => self.destroy_key(key.id),
            Some(state) => self.changed(Key { state, ..key }).map(drop),
        }
    }

    fn bury_version(
        &mut self,
        key: Key,
        held: &KeyVersion,
        as_of: Forbidden,
        current: bool,
    ) -> Result<(), Stop> {
        match buried(held.state, as_of, current) {
            None => return Ok(()),
            Some(_) if as_of == Forbidden::Destroyed => self.destroy_version(&key, held.version)?,
            Some(state) => drop(self.version_changed(&key, KeyVersion { state, ..held.clone() })?),
        }
        self.changed(key).map(drop)
    }

    /// Cancels the backup's scheduled destructions that are absent from the newer tombstone list,
    /// because the old cluster had cancelled them.
    fn cancel_unnamed(
        &mut self,
        records: &R,
        named: &BTreeSet<(KeyId, Option<Version>)>,
    ) -> Result<(), Stop> {
        for kind in [Due::DestroyKey, Due::DestroyVersion] {
            for page in pages(records, at::all_due(kind)) {
                for (record, _) in page? {
                    let (_, id, version) = at::parse_due(&record)?;
                    let whole = version == WHOLE;
                    if named.contains(&(id, (!whole).then_some(version))) {
                        continue;
                    }
                    let Some(key) = view::key_by_id(&self.draft, id)? else { continue };
                    if whole {
                        self.bury_key(key, Forbidden::Disabled, true)?;
                    } else if let Some(held) = view::version(&self.draft, id, version)? {
                        self.bury_version(key, &held, Forbidden::Disabled, true)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the key state after applying a tombstone, or `None` if it does not change.
fn buried(state: KeyState, as_of: Forbidden, current: bool) -> Option<KeyState> {
    let next = match as_of {
        _ if state.destroyed_at().is_some() => state,
        Forbidden::Destroyed => KeyState::Destroyed { at: Time::default() },
        _ if !current && state.destroy_at().is_some() => state,
        Forbidden::DestructionScheduled { at } if current => KeyState::DestructionScheduled { at },
        Forbidden::DestructionScheduled { .. } | Forbidden::Disabled => KeyState::Disabled,
    };
    (next != state).then_some(next)
}
