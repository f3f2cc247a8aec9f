//! Creates and updates keys with the properties of Vault's transit API.

use model_types::{KeyId, Namespace, Operation, Purpose, Version};

use crate::keys::change::PutTransitKey;
use crate::keys::lifecycle::LifecyclePatch;
use crate::keys::state::Key;
use crate::keys::step::LifecycleStep;
use crate::keys::view;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};

impl ApplyContext<'_> {
    /// Marks a version that was just generated or imported as one that gives the same results as
    /// Vault. The caller must save the key.
    pub(crate) fn note_new_version(
        &self,
        key: &mut Key,
        version: Version,
    ) -> Result<(), ApplyError> {
        self.check_link(key, version)?;
        if key.namespace != Namespace::system() && self.has_format_6()? {
            key.lifecycle.extensions.follows_vault_from.get_or_insert(version);
        }
        Ok(())
    }

    /// Notes that a key has made an HMAC, so that a restore does not rotate it. The key's revision
    /// does not change.
    pub(crate) fn note_transit_mac(&mut self, id: KeyId) -> Result<(), ApplyError> {
        let Some(mut key) = view::key_by_id(&self.draft, id)? else { return Ok(()) };
        let is_known = key.lifecycle.extensions.has_made_hmacs
            || matches!(key.purpose, Purpose::Mac | Purpose::Raw);
        if is_known || !self.has_format_6()? {
            return Ok(());
        }
        key.lifecycle.extensions.has_made_hmacs = true;
        self.put_key(&key)
    }

    pub(crate) fn put_transit_key(&mut self, it: &PutTransitKey) -> Result<Receipt, ApplyError> {
        let (mut key, latest) = match &it.new {
            Some(new) => (self.register_key(new, &LifecyclePatch::default())?, 0),
            None => {
                let key = self.load_target_for(&it.target, Operation::Maintain)?;
                let latest = key.latest().0;
                (key, latest)
            }
        };
        let are_next = it.versions.iter().zip(latest + 1..).all(|(it, next)| it.version.0 == next);
        if !are_next || (it.versions.is_empty() && it.new.is_some()) {
            return Err(Reject::StaleVersion { current: Version(latest) }.into());
        }
        key.lifecycle.transit = it.transit;
        for version in &it.versions {
            super::objects::check_may_add_version(&key)?;
            self.add_version(key.id, version.clone())?;
            self.note_new_version(&mut key, version.version)?;
        }
        if let Some(last) = it.versions.last() {
            key.lifecycle.latest = Some(last.version);
            // A migration can take the old primary version out of use in the same step.
            let minimums =
                [it.life.decrypt_from.value(), it.life.protect_from.value(), it.destroy_before];
            let can_serve =
                it.new.is_none() && minimums.iter().all(|min| *min <= Some(key.primary));
            if !(can_serve && self.defer_promotion(&key, last.version)?) {
                key.make_primary(last.version);
            }
            key.schedule_rotation(self.now);
        }
        let key = self.save_key(key)?;
        let target = it.target.at_any_revision();
        if let Some(first_kept) = it.destroy_before {
            let step = LifecycleStep::ScheduleDestruction { at: self.destruction_time(None)? };
            for version in (1..first_kept.0).map(Version) {
                let state = self.load_version(&key, version)?.state.kind();
                if state.allows(Operation::ScheduleDestruction) {
                    self.step(&target, Some(version), &step)?;
                }
            }
        }
        let receipt = self.update_key(&target, &it.patch, &it.life)?;

        let changes_schedule = !it.versions.is_empty() || it.patch.rotation_period.is_some();
        if !changes_schedule || !self.has_format_6()? {
            return Ok(receipt);
        }
        // Vault counts the rotation period from the creation of the newest version.
        let mut key = self.load_key(key.id)?;
        let newest = it.versions.last().map_or(key.primary, |last| last.version);
        key.schedule_rotation(self.load_version(&key, newest)?.created_at);
        self.save_key_with_receipt(key)
    }
}
