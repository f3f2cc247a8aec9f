//! Applies tombstones (records of the keys that a cluster disabled or destroyed) when its backup is
//! restored, so that those keys stay unusable.

use std::collections::BTreeSet;

use model_types::{KeyId, Namespace, Version};

use super::evidence::{Evidence, ListOrigin};
use super::notes::{KeyReference, SuccessionNote};
use super::pages::pages;
use super::state::{Tombstone, TombstoneState, Tombstones};
use crate::keys::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use crate::keys::{Key, KeyState, KeyVersion, view};
use crate::machine::{ApplyContext, ApplyError, Records};

impl ApplyContext<'_> {
    /// Restricts, disables or destroys the restored keys and key versions that `tombstones` lists.
    pub(super) fn apply_tombstones(
        &mut self,
        records: &dyn Records,
        tombstones: &Tombstones,
        origin: ListOrigin,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        for hash in tombstones.access.iter().flat_map(|access| &access.public_key_hashes) {
            self.record_public_key_hash(hash)?;
        }
        let mut notes = Vec::new();
        for tombstone in &tombstones.list {
            // A key that was created after the backup is missing. The cluster's internal keys are
            // skipped, because the backup lacks their replacements, such as the key of a new CA.
            let key = view::key_by_id(&self.draft, tombstone.key)?;
            if let Some(key) = key.filter(|key| key.namespace != Namespace::SYSTEM) {
                notes.extend(self.apply_tombstone(&key, tombstone, origin)?);
            }
        }
        if origin == ListOrigin::Later {
            let listed = tombstones.list.iter().map(|tombstone| (tombstone.key, tombstone.version));
            notes.extend(self.cancel_unlisted_destructions(records, &listed.collect())?);
        }
        Ok(notes)
    }

    fn apply_tombstone(
        &mut self,
        key: &Key,
        tombstone: &Tombstone,
        origin: ListOrigin,
    ) -> Result<Option<SuccessionNote>, ApplyError> {
        let reference = KeyReference::new(key, tombstone.version);
        let mut state = key.state;
        let mut is_same_material = false;
        let mut has_material = true;
        if let Some(version) = tombstone.version {
            let Some(stored) = view::version(&self.draft, key.id, version)? else {
                return Ok(None);
            };
            let evidence = origin.compare(&tombstone.material, &stored);
            if evidence == Evidence::OtherVersion {
                return Ok(Some(SuccessionNote::OtherVersion(reference)));
            }
            state = stored.state;
            is_same_material = evidence == Evidence::SameMaterial;
            has_material = stored.wrapped.is_some();
        }
        if state.destroyed_at().is_some() {
            self.restrict_destroyed(key, tombstone)?;
            return Ok(None);
        }
        if (self.supports_lifecycle()? && self.restore_lifecycle(tombstone)?)
            || self.is_recovered_since(tombstone, tombstone.version, origin)?
        {
            return Ok(None);
        }
        let is_later = origin == ListOrigin::Later;
        // Only a later list shows that a destruction in the restored state was cancelled.
        let stays_scheduled = state.destroy_at().is_some() && !is_later;
        let note = match tombstone.forbidden {
            TombstoneState::Destroyed => {
                let Some(erased) = self.repeat_destruction(key.id, tombstone, origin)? else {
                    return Ok(None);
                };
                Some(SuccessionNote::ErasureUnproven { key: reference, erased, stays_scheduled })
            }
            TombstoneState::DestructionScheduled { at } if is_later => {
                self.set_state(key.id, tombstone.version, KeyState::DestructionScheduled { at })?;
                return Ok(None);
            }
            TombstoneState::DestructionScheduled { .. } => {
                (!stays_scheduled).then_some(SuccessionNote::DestructionNotScheduled(reference))
            }
            TombstoneState::Disabled if !tombstone.awaits_import => None,
            TombstoneState::Disabled if !has_material => return Ok(None),
            // Deleted material can be imported again, so only a later list shows that it is gone.
            TombstoneState::Disabled if is_later && is_same_material => {
                self.repeat_material_deletion(key.id, tombstone.version.unwrap_or(key.primary))?;
                return Ok(None);
            }
            TombstoneState::Disabled => Some(SuccessionNote::ErasureUnproven {
                key: reference,
                erased: Vec::new(),
                stays_scheduled,
            }),
        };
        if !stays_scheduled {
            self.set_state(key.id, tombstone.version, KeyState::Disabled)?;
        }
        Ok(note)
    }

    /// Whether a recovery has undone the destruction in `tombstone`, for one version or the whole key.
    fn is_recovered_since(
        &self,
        tombstone: &Tombstone,
        version: Option<Version>,
        origin: ListOrigin,
    ) -> Result<bool, ApplyError> {
        let destroyed_at = match tombstone.forbidden {
            // The list is newer than every recovery in the state.
            _ if origin == ListOrigin::Later => return Ok(false),
            TombstoneState::Disabled => return Ok(false),
            TombstoneState::DestructionScheduled { at } => Some(at),
            TombstoneState::Destroyed => tombstone.destroyed_at,
        };
        Ok(crate::view::key_recoveries(&self.draft, tombstone.key)?.iter().any(|recovery| {
            destroyed_at <= Some(recovery.at)
                && version.map_or(recovery.destruction.is_some(), |version| {
                    recovery.versions.contains(&version)
                })
        }))
    }

    /// Keeps the compromise or deactivation of a destroyed key or version, for its recovery.
    fn restrict_destroyed(&mut self, key: &Key, tombstone: &Tombstone) -> Result<(), ApplyError> {
        let Some(phase) = &tombstone.final_phase else { return Ok(()) };
        if let Some(version) = tombstone.version {
            let mut stored = self.load_version(key, version)?;
            stored.phase.restrict(phase);
            self.draft.put(at::version(key.id, version), &stored);
            return Ok(());
        }
        let mut key = key.clone();
        key.lifecycle.phase.restrict(phase);
        self.put_key(&key)
    }

    /// Erases the material that `tombstone` proves was destroyed. If some material of its key or
    /// version remains, returns the versions that were erased.
    fn repeat_destruction(
        &mut self,
        id: KeyId,
        tombstone: &Tombstone,
        origin: ListOrigin,
    ) -> Result<Option<Vec<Version>>, ApplyError> {
        let key = self.load_key(id)?;
        let versions = match tombstone.version {
            Some(version) => vec![self.load_version(&key, version)?],
            None => view::versions(&self.draft, id, None, usize::MAX)?,
        };
        // A version whose imported material was deleted needs proof too, because its owner can import
        // that material again only until the version is destroyed.
        let has_had_material =
            |stored: &KeyVersion| stored.wrapped.is_some() || stored.imported.is_some();
        let mut proven = Vec::new();
        let mut unproven = Vec::new();
        for stored in versions.into_iter().filter(|stored| stored.state.destroyed_at().is_none()) {
            let is_proven = !has_had_material(&stored)
                || (origin.compare(&tombstone.material, &stored) == Evidence::SameMaterial
                    && !self.is_recovered_since(tombstone, Some(stored.version), origin)?);
            if is_proven { &mut proven } else { &mut unproven }.push(stored);
        }
        // Repeat a destruction at its original time, which a destruction certificate states.
        let restored_at = self.now;
        self.now = tombstone.destroyed_at.unwrap_or(restored_at);
        if tombstone.version.is_none() && unproven.is_empty() {
            self.destroy_key(id)?;
        } else if !proven.is_empty() {
            proven.iter().try_for_each(|stored| self.destroy_version(&key, stored.version))?;
            self.save_key(key)?;
        }
        self.now = restored_at;
        Ok((!unproven.is_empty()).then(|| proven.iter().map(|stored| stored.version).collect()))
    }

    fn repeat_material_deletion(&mut self, id: KeyId, version: Version) -> Result<(), ApplyError> {
        let mut key = self.load_key(id)?;
        let stored = self.load_version(&key, version)?;
        self.delete_until_imported(&mut key, version, stored)?;
        self.save_key(key).map(drop)
    }

    /// Sets the state of a version, or of the whole key if `version` is `None`.
    fn set_state(
        &mut self,
        id: KeyId,
        version: Option<Version>,
        state: KeyState,
    ) -> Result<(), ApplyError> {
        let key = self.load_key(id)?;
        match version.map(|version| self.load_version(&key, version)).transpose()? {
            None if key.state != state => self.save_key(Key { state, ..key }).map(drop),
            Some(stored) if stored.state != state && stored.state.destroyed_at().is_none() => {
                self.save_version(&key, KeyVersion { state, ..stored })?;
                self.save_key(key).map(drop)
            }
            None | Some(_) => Ok(()),
        }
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

    /// Cancels key destructions that are scheduled in the restored backup, but missing from the old
    /// cluster's more recent list of disabled and destroyed keys. Their absence means that they
    /// were cancelled after the backup was taken.
    fn cancel_unlisted_destructions(
        &mut self,
        records: &dyn Records,
        listed: &BTreeSet<(KeyId, Option<Version>)>,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let mut notes = Vec::new();
        for kind in [ScheduledAction::DestroyKey, ScheduledAction::DestroyVersion] {
            for page in pages(records, at::all_due(kind)) {
                for (record, _) in page? {
                    let (_, id, version) = at::parse_due(&record)?;
                    let version = (version != WHOLE_KEY).then_some(version);
                    let key = view::key_by_id(&self.draft, id)?;
                    if let Some(key) = key.filter(|key| key.namespace != Namespace::SYSTEM)
                        && !listed.contains(&(id, version))
                        && key.state.destroyed_at().is_none()
                    {
                        self.set_state(id, version, KeyState::Disabled)?;
                        notes.push(SuccessionNote::DestructionCancelled(KeyReference::new(
                            &key, version,
                        )));
                    }
                }
            }
        }
        Ok(notes)
    }
}
