//! Returns destroyed or damaged versions to a key.

use model_types::{Operation, State, Time};

use super::write::{TRANSITIONS_MAX, check_key_state};
use crate::kek::EpochIndexUpdate;
use crate::keys::recovery::{
    KeyRecovery, RecoverKey, RecoveredMaterial, SavedKey, SavedVersion, recovery_record,
};
use crate::keys::{Key, KeyState, KeyVersion, LifecycleStep, Phase, StoreChain, Transition};
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};
use crate::{MaterialId, view};

impl ApplyContext<'_> {
    pub(super) fn recover_key(&mut self, change: &RecoverKey) -> Result<Receipt, ApplyError> {
        let RecoverKey { target, number, saved, material } = change;
        let mut key = self.load_target(target)?;
        self.check_recovery(&key, change)?;
        let destruction = match key.state.destroyed_at() {
            Some(at) => Some((at, view::destruction_revision(&self.draft, &key)?)),
            None => None,
        };
        // Either the key is disabled, or the returned versions are, so that the others keep serving.
        let disables_key = destruction.is_some()
            || (!saved.is_single_version && !self.has_other_usable_versions(&key, saved)?);
        let history = view::transitions(&self.draft, &key)?;
        for (version, material) in saved.versions.iter().zip(material) {
            let before = self.load_version(&key, version.id.version)?;
            let mut stored = self.recover_version(&key, &before, version, material)?;
            if !disables_key || stored.state.destroy_at().is_some() {
                stored.state = KeyState::Disabled;
            } else if stored.state.destroyed_at().is_some() {
                stored.state = state_before_destruction(version, saved.at, &history);
            }
            stored.lifecycle_mut().refresh_state();
            if disables_key {
                // As in a key's destruction, its history gets no entry for each version.
                self.put_version(key.id, Some(&before), &stored);
            } else {
                self.save_version(&key, stored)?;
            }
            key.lifecycle.transit.make_available(before.version);
            key.lifecycle.awaits_import &= before.version != key.primary;
        }
        key.lifecycle.phase.restrict(&saved.phase);
        key.lifecycle.expires_at.take_if(|date| *date <= self.now);
        key.lifecycle.needs_rotation |= self.has_missed_bulk_rotation(&key)?;
        if disables_key {
            key.lifecycle_mut().apply_step(&LifecycleStep::Disable, self.now);
        }
        key.lifecycle_mut().refresh_state();
        let mut key = self.save_key(view::key_as_of(&self.draft, key, self.now)?)?;
        if destruction.is_some() {
            self.forget_late_copy(key.id)?;
            key = self.recover_names(key, saved)?;
        }
        self.recover_certificates(&key, saved, destruction.is_some())?;
        let recovery = KeyRecovery {
            at: self.now,
            revision: self.revision,
            by: self.by.clone(),
            versions: saved.version_numbers(),
            destruction,
        };
        // The proposer leaves the material out of a command that it expects to fail.
        if material.iter().any(|material| material.wrapped.blob.is_empty()) {
            return Err(Reject::StaleVersion { current: key.latest() }.into());
        }
        self.draft.put(recovery_record(key.id, *number), &recovery);
        Ok(Receipt::Key(Box::new(self.load_key(key.id)?)))
    }

    fn check_recovery(&self, key: &Key, change: &RecoverKey) -> Result<(), ApplyError> {
        let RecoverKey { number, saved, material, .. } = change;
        if key.id != saved.id
            || key.namespace == model_types::Namespace::SYSTEM
            || material.is_empty()
            || material.len() != saved.versions.len()
            || !saved.version_numbers().is_sorted_by(|one, next| one < next)
        {
            return Err(Reject::Invalid("the material is not for this key".into()).into());
        }
        if view::key_recoveries(&self.draft, key.id)?.len() + 1 != *number as usize {
            let message = "the key was recovered after the operators signed: each signed request \
                           works once";
            return Err(Reject::WrongState(message.into()).into());
        }
        if key.state.destroyed_at().is_none() {
            check_key_state(key, Operation::Maintain)?;
        }
        Ok(())
    }

    fn has_other_usable_versions(&self, key: &Key, saved: &SavedKey) -> Result<bool, ApplyError> {
        let returned = saved.version_numbers();
        let versions = view::versions(&self.draft, key.id, None, usize::MAX)?;
        let is_other = |stored: &KeyVersion| {
            stored.wrapped.is_some() && returned.binary_search(&stored.version).is_err()
        };
        Ok(key.state != KeyState::Disabled && versions.iter().any(is_other))
    }

    /// Returns a version with its material. The caller must set its state, and store it.
    fn recover_version(
        &mut self,
        key: &Key,
        before: &KeyVersion,
        saved: &SavedVersion,
        material: &RecoveredMaterial,
    ) -> Result<KeyVersion, ApplyError> {
        let version = before.version;
        let reject = |cause| Reject::WrongState(format!("version {version} {cause}"));
        if MaterialId::of(before) != saved.id {
            return Err(reject("in the backup has other material than this cluster's had").into());
        }
        let mut stored = KeyVersion { revision: self.revision, ..before.clone() };
        match &before.wrapped {
            Some(damaged) if material.replaces_damaged => {
                self.update_epoch_index(damaged.epoch, key.id, version, EpochIndexUpdate::Remove)?;
                self.unqueue_for_backup(key.id, &mut stored)?;
            }
            None if before.has_lost_material() => {}
            Some(_) | None => return Err(reject("is neither destroyed nor damaged").into()),
        }
        stored.wrapped = Some(material.wrapped.clone());
        self.register_material(key.id, &mut stored)?;
        self.forget_blocked_use(key.id, version)?;
        self.mark_recovered_exposed(key, before, saved)?;
        stored.phase.restrict(&saved.phase);
        if self.is_revoked_by_destroyed_ca(&saved.chain)? {
            stored.phase.restrict(&Phase::Deactivated);
        }
        if let Some(imported) = &mut stored.imported {
            imported.expires_at.take_if(|date| *date <= self.now);
        }
        Ok(stored)
    }

    /// Marks the version as exposed by each lost HSM that may hold a KEK under which it once was.
    fn mark_recovered_exposed(
        &mut self,
        key: &Key,
        before: &KeyVersion,
        saved: &SavedVersion,
    ) -> Result<(), ApplyError> {
        let lost_at = before.state.destroyed_at().unwrap_or(self.now);
        let active = self.cluster()?.active_epoch;
        for exposure in view::exposures(&self.draft)? {
            if let Some(&oldest) = exposure.epochs.first()
                && view::epoch(&self.draft, oldest)?.is_none_or(|epoch| epoch.made_at <= lost_at)
                && !saved.unexposed_by.contains(&(exposure.node, exposure.at))
            {
                self.mark_exposed(&[exposure], (oldest, active), key.id, before.version)?;
            }
        }
        Ok(())
    }

    /// Gives a key that was destroyed those of its names that are free, and its tags.
    fn recover_names(&mut self, key: Key, saved: &SavedKey) -> Result<Key, ApplyError> {
        let key = self.reclaim_name(key)?;
        let mut stored = view::key_attributes(&self.draft, key.id)?;
        if stored != crate::KeyAttributes::default() {
            for attribute in std::mem::take(&mut stored.attributes) {
                if !attribute.is_name() || !self.is_name_taken(&key, &attribute)? {
                    stored.attributes.push(attribute);
                }
            }
            self.put_attributes(&key, &stored)?;
        }
        self.add_tags(key.id, &saved.tags)?;
        for alias in &saved.aliases {
            if self.is_name_free_for_alias(&key.namespace, alias)? {
                self.store_alias(&key, alias, self.now);
            }
        }
        Ok(key)
    }

    fn recover_certificates(
        &mut self,
        key: &Key,
        saved: &SavedKey,
        was_destroyed: bool,
    ) -> Result<(), ApplyError> {
        for version in saved.versions.iter().filter(|version| !version.chain.is_empty()) {
            // A damaged version has kept its chain, which may be newer.
            if view::chain(&self.draft, key.id, version.id.version)?.is_none() {
                let target = crate::KeyChangeTarget {
                    namespace: key.namespace.clone(),
                    name: key.name.clone(),
                    revision: None,
                };
                let chain = version.chain.clone();
                self.store_chain(&StoreChain { target, version: version.id.version, chain })?;
            }
        }
        if key.purpose == model_types::Purpose::CertificateAuthority {
            for version in saved.versions.iter().filter(|_| was_destroyed) {
                self.check_parent_revocations(key.id, &version.chain, saved.at)?;
            }
            self.recover_ca(key, saved.ca.as_ref(), was_destroyed)?;
        }
        Ok(())
    }
}

/// Returns the state that a destroyed version had, from the key's `history` or else from the backup.
/// If neither can tell, the version is disabled.
fn state_before_destruction(
    saved: &SavedVersion,
    saved_at: Time,
    history: &[Transition],
) -> KeyState {
    let last = history.iter().rfind(|transition| {
        transition.version == Some(saved.id.version) && transition.state != State::Destroyed
    });
    let has_gap = history.len() == TRANSITIONS_MAX && history[0].at > saved_at;
    match last.map(|transition| transition.state).or((!has_gap).then(|| saved.state.kind())) {
        None | Some(State::Disabled | State::DestructionScheduled | State::Destroyed) => {
            KeyState::Disabled
        }
        Some(State::Suspended) => KeyState::Suspended,
        // The phase decides between the others.
        Some(_) => KeyState::Enabled,
    }
}
