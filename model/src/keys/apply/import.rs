//! Imports external key material and restores keys from single-key backups.

use model_types::{KeyId, Operation, Span, Version};

use crate::keys::apply::update::postpone;
use crate::keys::apply::write::{allowed, version_allowed};
use crate::keys::change::{BeginImport, ImportMaterial, RestoreKey};
use crate::keys::lifecycle::{Edit, Imported, LifePatch};
use crate::keys::record_keys::WHOLE;
use crate::keys::state::{Key, KeyState, KeyVersion};
use crate::keys::view;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};
use crate::operations::{self, Usage};

const IMPORT_KEY_LIFE: Span = Span::from_hours(24);

impl<R: Records> Applying<'_, R> {
    pub(crate) fn begin_import(&mut self, it: &BeginImport) -> Result<Receipt, Stop> {
        self.target_for(&it.target, Operation::Maintain)?;
        let expires_at = Edit::Set(self.now.plus(IMPORT_KEY_LIFE));
        self.create_key_with(&it.import_key, &LifePatch { expires_at, ..LifePatch::default() })
    }

    pub(crate) fn import_material(&mut self, it: &ImportMaterial) -> Result<Receipt, Stop> {
        let ImportMaterial { target, import_key, version, wrapped, imported } = it;
        let mut key = self.target_for(target, Operation::Maintain)?;
        view::import_key(&self.draft, key.id, *import_key, self.now)?
            .ok_or(Reject::OtherMaterial)?;
        self.destroy_key(*import_key)?;
        self.check_future("material_expires_at", imported.expires_at)?;
        if *version > key.latest() {
            let new = KeyVersion::new(*version, Some(wrapped.clone()), self.now, self.revision);
            return self.take_version(key, KeyVersion { imported: Some(*imported), ..new });
        }
        let mut held = self.version_of(&key, *version)?;
        version_allowed(&held, Operation::Maintain)?;
        if held.imported.is_some_and(|known| known.fingerprint != imported.fingerprint) {
            // A concurrent import has already filled this version with different material.
            return Err(Reject::StaleVersion { current: key.latest() }.into());
        }
        let mut expires_at = imported.expires_at;
        if held.wrapped.is_some() {
            expires_at = held.material_expires_at();
            let edit = imported.expires_at.map_or(Edit::Clear, Edit::Set);
            postpone("material_expires_at", edit, &mut expires_at)?;
        } else {
            self.take_material(key.id, *version, wrapped)?;
            held.wrapped = Some(wrapped.clone());
            held.standing().settle();
        }
        held.imported = Some(Imported { expires_at, ..*imported });
        self.version_changed(&key, held)?;
        key.life.awaits_import &= *version != key.primary;
        key.standing().settle();
        self.changed(key)
    }

    /// Restores a key from its backup. Existing data is never overwritten: only a missing key or
    /// newer versions are added.
    pub(crate) fn restore_key(&mut self, it: &RestoreKey) -> Result<Receipt, Stop> {
        let numbers = it.versions.iter().map(|(held, _)| held.version.0);
        if !numbers.eq(1..=it.key.latest().0)
            || !(1..=it.key.latest().0).contains(&it.key.primary.0)
        {
            return Err(Reject::OtherMaterial.into());
        }
        let (mut key, known) = match view::key_by_id(&self.draft, it.key.id)? {
            Some(key) => (self.same_key(key.clone(), it)?, key.latest().0 as usize),
            None => (self.restored(it)?, 0),
        };
        if it.versions.len() <= known {
            return Ok(Receipt::Key(Box::new(key)));
        }
        for (held, usage) in &it.versions[known..] {
            let mut held = held.clone();
            if held.state.destroyed_at().is_some() {
                held.wrapped = None;
            } else if held.state.destroy_at().is_some() {
                held.state = KeyState::Disabled;
            }
            // Do not restore imported material that has expired. With deletion protection, it is
            // restored and its expiry then disables the version.
            if !key.deletion_protection
                && let Some(imported) = &mut held.imported
                && imported.expires_at.take_if(|at| *at <= self.now).is_some()
            {
                held.wrapped = None;
            }
            held.standing().settle();
            self.restore_usage(key.id, held.version, usage);
            self.add_version(key.id, held)?;
        }
        key.life.latest = Some(it.key.latest());
        key.make_primary(it.key.primary.max(if known == 0 { Version::FIRST } else { key.primary }));
        let primary = self.version_of(&key, key.primary)?;
        key.life.awaits_import =
            primary.wrapped.is_none() && primary.state.destroyed_at().is_none();
        key.life.is_worn = self.is_worn(&key, key.primary)?;
        key.standing().settle();
        self.changed(key.at(self.now))
    }

    fn restored(&mut self, it: &RestoreKey) -> Result<Key, Stop> {
        let mut key = it.key.clone();
        allowed(&key, Operation::Maintain)?;
        self.take_name(&key)?;
        key.life.owner = Some(self.by.clone());
        // A key backup does not include the key's policies.
        (key.life.rules.revision, key.life.rules.has_policies) = (self.revision, false);
        self.restore_usage(key.id, WHOLE, &it.usage);
        Ok(key)
    }

    fn same_key(&mut self, key: Key, it: &RestoreKey) -> Result<Key, Stop> {
        let exists = |how| Reject::AlreadyExists(format!("the key of the backup, {how},"));
        if key.namespace != it.key.namespace {
            return Err(exists("in another namespace".to_owned()).into());
        }
        let key = self.take_dates(key)?;
        allowed(&key, Operation::Maintain)?;
        if key.name != it.key.name || !it.is_of_lineage {
            return Err(exists(format!("as {}", key.name)).into());
        }
        for (held, _) in it.versions.iter().take(key.latest().0 as usize) {
            // A restored cluster and its predecessor may have rotated the key independently, so
            // equal version numbers can mean different material.
            if self.version_of(&key, held.version)?.created_at != held.created_at {
                return Err(exists(format!("with another version {}", held.version)).into());
            }
        }
        Ok(key)
    }

    fn restore_usage(&mut self, id: KeyId, version: Version, usage: &Usage) {
        if *usage != Usage::default() {
            self.draft.put(operations::view::place(id, version), usage);
        }
    }
}
