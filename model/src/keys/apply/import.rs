//! Imports external key material and restores keys from single-key backups.

use model_types::{KeyId, Operation, Span, Version};

use crate::keys::apply::update::postpone;
use crate::keys::apply::write::{check_key_state, check_version_state};
use crate::keys::change::{BeginImport, ImportMaterial, RestoreKey, RestoreKeyWith};
use crate::keys::lifecycle::{Edit, ImportMetadata, LifecyclePatch};
use crate::keys::record_keys::WHOLE_KEY;
use crate::keys::state::{Key, KeyState, KeyVersion};
use crate::keys::view;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Reject};
use crate::operations::Usage;

const IMPORT_KEY_TTL: Span = Span::from_hours(24);

impl ApplyContext<'_> {
    pub(crate) fn begin_import(&mut self, it: &BeginImport) -> Result<Receipt, ApplyError> {
        let key = self.load_target_for(&it.target, Operation::Maintain)?;
        super::objects::check_may_add_version(&key)?;
        super::check_not_migrating(&key)?;
        let expires_at = Edit::Set(self.now.plus(IMPORT_KEY_TTL));
        self.create_key_with(
            &it.import_key,
            &LifecyclePatch { expires_at, ..LifecyclePatch::default() },
        )
    }

    pub(crate) fn delete_imported_material(
        &mut self,
        target: &crate::KeyChangeTarget,
    ) -> Result<Receipt, ApplyError> {
        let mut key = self.load_target_for(target, Operation::Update)?;
        let version = key.primary;
        let stored = self.load_version(&key, version)?;
        if stored.wrapped.is_some() {
            let message = "the primary version's material could not be imported again";
            stored.imported.as_ref().ok_or(Reject::UnsupportedForKey(message.into()))?;
            super::destroy::check_unprotected(&key)?;
            self.delete_until_imported(&mut key, version, stored)?;
            // The caller wants the key to stop working, which a later promotion would undo.
            self.cancel_promotions(key.id)?;
        }
        self.save_key_with_receipt(key)
    }

    /// Deletes a version's material, so that it can be imported again. The caller saves `key`.
    pub(crate) fn delete_until_imported(
        &mut self,
        key: &mut Key,
        version: Version,
        mut stored: KeyVersion,
    ) -> Result<(), ApplyError> {
        if let Some(imported) = &mut stored.imported {
            imported.expires_at = None;
        }
        self.delete_material(key.id, &mut stored)?;
        stored.lifecycle_mut().refresh_state();
        self.save_version(key, stored)?;
        key.lifecycle.awaits_import |= version == key.primary;
        key.lifecycle_mut().refresh_state();
        Ok(())
    }

    pub(crate) fn import_material(&mut self, it: &ImportMaterial) -> Result<Receipt, ApplyError> {
        let ImportMaterial { target, import_key, version, wrapped, imported } = it;
        let mut key = self.load_target_for(target, Operation::Maintain)?;
        view::import_key(&self.draft, key.id, *import_key, self.now)?
            .ok_or(Reject::OtherMaterial)?;
        self.destroy_key(*import_key)?;
        self.check_future("material_expires_at", imported.expires_at)?;
        if *version > key.latest() {
            let new = KeyVersion::new(*version, Some(wrapped.clone()), self.now, self.revision);
            return self.add_primary_version(key, KeyVersion { imported: Some(*imported), ..new });
        }
        let mut stored = self.load_version(&key, *version)?;
        check_version_state(&stored, Operation::Maintain)?;
        if stored.imported.is_some_and(|existing| existing.fingerprint != imported.fingerprint) {
            // A concurrent import has already filled this version with different material.
            return Err(Reject::StaleVersion { current: key.latest() }.into());
        }
        let mut expires_at = imported.expires_at;
        if stored.wrapped.is_some() {
            // The caller has a copy of the material, and may let it expire whenever a destruction
            // could be scheduled.
            let min = crate::view::settings(&self.draft)?.min_destruction_after;
            let could_be_destroyed = self.has_format_7()?
                && !key.deletion_protection
                && expires_at >= Some(self.now.plus(min));
            if !could_be_destroyed {
                let edit = expires_at.map_or(Edit::Clear, Edit::Set);
                expires_at = stored.material_expires_at();
                postpone("material_expires_at", edit, &mut expires_at)?;
            }
        } else {
            stored.wrapped = Some(wrapped.clone());
            self.register_material(key.id, &mut stored)?;
            stored.lifecycle_mut().refresh_state();
        }
        stored.imported = Some(ImportMetadata { expires_at, ..*imported });
        self.save_version(&key, stored)?;
        key.lifecycle.awaits_import &= *version != key.primary;
        key.lifecycle_mut().refresh_state();
        self.save_key_with_receipt(key)
    }

    /// Restores a key from its backup. Existing data is never overwritten: only a missing key or
    /// newer versions are added.
    pub(crate) fn restore_key(&mut self, it: &RestoreKey) -> Result<Receipt, ApplyError> {
        let numbers = it.versions.iter().map(|(stored, _)| stored.version.0);
        if !numbers.eq(1..=it.key.latest().0)
            || !(1..=it.key.latest().0).contains(&it.key.primary.0)
        {
            return Err(Reject::OtherMaterial.into());
        }
        let (mut key, existing) = match view::key_by_id(&self.draft, it.key.id)? {
            Some(key) => (self.check_backup_matches(key.clone(), it)?, key.latest().0 as usize),
            None => (self.restore_new_key(it)?, 0),
        };
        if it.versions.len() <= existing {
            return Ok(Receipt::Key(Box::new(key)));
        }
        for (stored, usage) in &it.versions[existing..] {
            self.check_link(&key, stored.version)?;
            let mut stored = stored.clone();
            if stored.state.destroyed_at().is_some() {
                stored.wrapped = None;
            } else if stored.state.destroy_at().is_some() {
                stored.state = KeyState::Disabled;
            }
            // Do not restore imported key material whose expiry date has passed. The exception is a
            // key with deletion protection: its material is restored, and the scheduled expiry then
            // disables the key version.
            if !key.deletion_protection
                && let Some(imported) = &mut stored.imported
                && imported.expires_at.take_if(|at| *at <= self.now).is_some()
            {
                stored.wrapped = None;
            }
            stored.lifecycle_mut().refresh_state();
            self.restore_usage(key.id, stored.version, usage)?;
            self.add_version(key.id, stored)?;
        }
        key.lifecycle.latest = Some(it.key.latest());
        // The added versions were wrapped for the backup's count of migrated versions.
        key.lifecycle.transit.migration = it.key.lifecycle.transit.migration;
        let extensions = &mut key.lifecycle.extensions;
        extensions.follows_vault_from = it.key.lifecycle.extensions.follows_vault_from;
        extensions.has_made_hmacs |= it.key.lifecycle.extensions.has_made_hmacs;
        extensions.has_xks_ciphertexts |= it.key.lifecycle.extensions.has_xks_ciphertexts;
        let keeps_primary = existing > 0
            && (it.key.primary <= key.primary || self.defer_promotion(&key, it.key.primary)?);
        key.make_primary(if keeps_primary { key.primary } else { it.key.primary });
        let primary = self.load_version(&key, key.primary)?;
        key.lifecycle.awaits_import =
            primary.wrapped.is_none() && primary.state.destroyed_at().is_none();
        key.lifecycle.needs_rotation = self.reached_rotation_threshold(&key, key.primary)?;
        key.lifecycle_mut().refresh_state();
        let mut key = crate::view::key_as_of(&self.draft, key, self.now)?;
        // The key may have expired since its backup, but that expiry may also have been removed.
        if self.has_format_7()? {
            key.state = key.state.destroyed_no_earlier_than(self.now.plus(crate::ERASURE_HOLD));
        }
        self.save_key_with_receipt(key)
    }

    /// Restores a key like [`Self::restore_key`], and its attributes if the key did not exist.
    pub(crate) fn restore_key_with(&mut self, it: &RestoreKeyWith) -> Result<Receipt, ApplyError> {
        let is_new = view::key_by_id(&self.draft, it.restore.key.id)?.is_none();
        let receipt = self.restore_key(&it.restore)?;
        if is_new {
            let key = self.load_key(it.restore.key.id)?;
            self.check_names(&key, &it.attributes.attributes)?;
            self.put_attributes(&key, &it.attributes)?;
        }
        Ok(receipt)
    }

    fn restore_new_key(&mut self, it: &RestoreKey) -> Result<Key, ApplyError> {
        let mut key = it.key.clone();
        check_key_state(&key, Operation::Maintain)?;
        key.lifecycle.extensions.took_released_name |=
            view::key(&self.draft, &key.namespace, &key.name)?.is_some();
        self.register_key_name(&key)?;
        // The owner of a KMIP object may fetch its material, which restoring it must not allow.
        if !key.traits.is_kmip_object {
            key.lifecycle.owner = Some(self.by.clone());
        }
        // A key backup does not include the key's policies.
        (key.lifecycle.rules.revision, key.lifecycle.rules.has_policies) = (self.revision, false);
        self.restore_usage(key.id, WHOLE_KEY, &it.usage)?;
        Ok(key)
    }

    fn check_backup_matches(&mut self, key: Key, it: &RestoreKey) -> Result<Key, ApplyError> {
        let exists = |how| Reject::already_exists(Noun::KEY, format_args!("of the backup, {how},"));
        if key.namespace != it.key.namespace {
            return Err(exists("in another namespace".to_owned()).into());
        }
        let key = self.apply_due_transitions(key)?;
        check_key_state(&key, Operation::Maintain)?;
        if key.name != it.key.name || !it.is_of_lineage {
            return Err(exists(format!("as {}", key.name)).into());
        }
        for (stored, _) in it.versions.iter().take(key.latest().0 as usize) {
            // Check that the backup's key versions are the same as the stored ones. The backup may
            // come from a related cluster that rotated the key independently, so equal version
            // numbers can mean different key material.
            if self.load_version(&key, stored.version)?.created_at != stored.created_at {
                return Err(exists(format!("with another version {}", stored.version)).into());
            }
        }
        Ok(key)
    }

    fn restore_usage(
        &mut self,
        id: KeyId,
        version: Version,
        usage: &Usage,
    ) -> Result<(), ApplyError> {
        if *usage == Usage::default() { Ok(()) } else { self.put_usage(id, version, *usage) }
    }
}
