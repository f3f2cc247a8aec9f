//! Applies changes to keys and key versions.

pub(crate) mod attributes;
pub(crate) mod chain;
pub(crate) mod create;
pub(crate) mod destroy;
pub(crate) mod erasure_hold;
pub(crate) mod import;
pub(crate) mod nonce_limit;
pub(crate) mod objects;
mod recover;
pub(crate) mod scheduled;
pub(crate) mod target;
pub(crate) mod transit;
pub(crate) mod transition;
pub(crate) mod update;
pub(crate) mod write;

use model_types::{Operation, Version};

use super::apply::write::check_version_state;
use super::change::{KeyChange, KeyChangeTarget, RotateKey};
use super::lifecycle::{LifecyclePatch, Staging};
use super::state::{Key, KeyVersion};
use super::step::LifecycleStep;
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_keys(&mut self, change: &KeyChange) -> Result<Receipt, ApplyError> {
        self.protect_ca_key(change)?;
        let unchanged = LifecyclePatch::default();
        match change {
            KeyChange::CreateKey(new) => self.create_key(new),
            KeyChange::CreateKeyWith(it) => self.create_key_with(&it.key, &it.life),
            KeyChange::UpdateKey(it) => self.update_key(&it.target, &it.patch, &unchanged),
            KeyChange::AmendKey(it) => self.update_key(&it.target, &it.patch, &it.life),
            KeyChange::RotateKey(it) => {
                let key = self.key_to_rotate(it)?;
                self.rotate_to_next_version(key, &it.wrapped)
            }
            KeyChange::StageVersion(it) => self.stage_version(&it.0),
            KeyChange::AcceptExposure(it) => self.accept_exposure(&it.target),
            KeyChange::SetPrimary(it) => self.set_primary(&it.target, it.version),
            KeyChange::TakeStep(it) => self.step(&it.target, it.version, &it.step),
            KeyChange::EnableKey(it) => self.step(&it.target, None, &LifecycleStep::Enable),
            KeyChange::DisableKey(it) => self.step(&it.target, None, &LifecycleStep::Disable),
            KeyChange::ScheduleKeyDestruction(it) => {
                self.schedule_destruction(&it.target, None, it.after)
            }
            KeyChange::CancelKeyDestruction(it) => {
                self.step(&it.target, None, &LifecycleStep::CancelDestruction)
            }
            KeyChange::EnableVersion(it) => {
                self.step(&it.target, Some(it.version), &LifecycleStep::Enable)
            }
            KeyChange::DisableVersion(it) => {
                self.step(&it.target, Some(it.version), &LifecycleStep::Disable)
            }
            KeyChange::ScheduleVersionDestruction(it) => {
                self.schedule_destruction(&it.target, Some(it.version), it.after)
            }
            KeyChange::CancelVersionDestruction(it) => {
                self.step(&it.target, Some(it.version), &LifecycleStep::CancelDestruction)
            }
            KeyChange::BeginImport(it) => self.begin_import(it),
            KeyChange::ImportMaterial(it) => self.import_material(it),
            KeyChange::RestoreKey(it) => self.restore_key(it),
            KeyChange::StoreChain(it) => self.store_chain(it),
            KeyChange::CreateObject(it) => self.create_objects(it),
            KeyChange::SetAttributes(it) => self.set_attributes(it),
            KeyChange::RevokeObject(it) => self.revoke_object(it),
            KeyChange::RestoreKeyWith(it) => self.restore_key_with(it),
            KeyChange::PutAlias(it) => self.put_alias(it),
            KeyChange::DeleteAlias(it) => self.delete_alias(it),
            KeyChange::SetTags(it) => self.set_tags(it),
            KeyChange::CreateTaggedKey(it) => self.create_tagged_key(it),
            KeyChange::DeleteMaterial(it) => self.delete_imported_material(&it.target),
            KeyChange::PutTransitKey(it) => self.put_transit_key(it),
            KeyChange::ReleaseName(it) => self.release_name(&it.target),
            KeyChange::RestoreName(it) => self.restore_name(&it.target),
            KeyChange::DeleteKey(it) => self.delete_key(&it.target),
            KeyChange::RestoreDeletedKey(it) => self.restore_deleted_key(it),
            KeyChange::RotateOnDemand(it) => self.rotate_on_demand(&it.0),
            KeyChange::LinkKey(new) => self.link_key(new),
            KeyChange::LinkVersion(new) => self.link_version(new),
            KeyChange::RecoverKey(recovery) => self.recover_key(recovery),
        }
    }

    fn rotate_on_demand(&mut self, rotation: &RotateKey) -> Result<Receipt, ApplyError> {
        let key = self.key_to_rotate(rotation)?;
        let id = key.id;
        let schedule = key.rotation;
        self.rotate_to_next_version(key, &rotation.wrapped)?;
        self.save_key_with_receipt(Key { rotation: schedule, ..self.load_key(id)? })
    }

    fn stage_version(&mut self, rotation: &RotateKey) -> Result<Receipt, ApplyError> {
        let mut key = self.key_to_rotate(rotation)?;
        let next = key.latest().next();
        let wrapped = rotation.wrapped.clone();
        self.add_version(key.id, KeyVersion::new(next, Some(wrapped), self.now, self.revision))?;
        self.draft.put(at::staged(key.id, next), &Staging::Waiting);
        key.lifecycle.latest = Some(next);
        self.note_new_version(&mut key, next)?;
        self.save_key_with_receipt(key)
    }

    fn key_to_rotate(
        &mut self,
        RotateKey { target, from, .. }: &RotateKey,
    ) -> Result<Key, ApplyError> {
        let key = self.load_target_for(target, Operation::Rotate)?;
        objects::check_may_add_version(&key)?;
        check_not_migrating(&key)?;
        if key.needs_imports() {
            return Err(Reject::imported_key_rotation().into());
        }
        if key.latest() != *from {
            return Err(Reject::StaleVersion { current: key.latest() }.into());
        }
        Ok(key)
    }

    fn set_primary(
        &mut self,
        target: &KeyChangeTarget,
        version: Version,
    ) -> Result<Receipt, ApplyError> {
        let mut key = self.load_target_for(target, Operation::Maintain)?;
        let stored = self.load_version(&key, version)?;
        check_version_state(&stored, Operation::Protect)?;
        if key.primary != version {
            stored.check_backed_up()?;
        }
        self.cancel_promotions(key.id)?;
        if key.primary == version {
            return Ok(Receipt::Key(Box::new(key)));
        }
        if version < key.protect_from() {
            let oldest = key.protect_from();
            let message =
                format!("version {version} is too old: the oldest that may protect is {oldest}");
            return Err(Reject::WrongState(message).into());
        }
        if self.reached_rotation_threshold(&key, version)? {
            let message =
                format!("version {version} has reached the safe limit of encrypted messages");
            return Err(Reject::WrongState(message).into());
        }
        key.lifecycle.latest = Some(key.latest());
        let is_staged =
            view::staged_version(&self.draft, &key)?.is_some_and(|it| it.version == version);
        if is_staged {
            self.draft.put(at::staged(key.id, version), &Staging::Promoted { at: self.now });
            key.schedule_rotation(self.now);
        }
        // Old key versions can be disabled automatically after a delay. Restart that delay only if
        // the new primary version is not simply the next one in a rotation. If every rotation
        // restarted it, the delay might never elapse.
        if !is_staged || version != key.primary.next() {
            key.lifecycle.retirement.not_before = self.now;
        }
        key.make_primary(version);
        self.save_key_with_receipt(key)
    }
}

fn check_not_migrating(key: &Key) -> Result<(), Reject> {
    if key.is_migrating() {
        let message = "the key is being migrated from Vault: rotate it there, or run `strongroom \
                       migrate vault --finish` first";
        return Err(Reject::WrongState(message.into()));
    }
    Ok(())
}
