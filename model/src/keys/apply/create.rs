//! Creates keys.

use model_types::{Label, Version};

use crate::keys::change::CreateKey;
use crate::keys::lifecycle::{KeyLifecycle, LifecyclePatch, Phase};
use crate::keys::record_keys::{self as at};
use crate::keys::state::{Key, KeyState, KeyVersion, Rotation};
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn create_key(&mut self, new: &CreateKey) -> Result<Receipt, ApplyError> {
        self.create_key_with(new, &LifecyclePatch::default())
    }

    pub(crate) fn create_key_with(
        &mut self,
        new: &CreateKey,
        lifecycle: &LifecyclePatch,
    ) -> Result<Receipt, ApplyError> {
        let key = self.new_key(new, lifecycle)?;
        self.save_key_with_receipt(key)
    }

    /// Registers a new key and stores its first version. The caller must save the key.
    pub(super) fn new_key(
        &mut self,
        new: &CreateKey,
        lifecycle: &LifecyclePatch,
    ) -> Result<Key, ApplyError> {
        let mut key = self.register_key(new, lifecycle)?;
        self.note_new_version(&mut key, Version::FIRST)?;
        let wrapped = (!awaits_import(new)).then(|| new.wrapped.clone());
        self.add_version(
            key.id,
            KeyVersion::new(Version::FIRST, wrapped, self.now, self.revision),
        )?;
        Ok(key)
    }

    /// Registers a new key. The caller must add its first version, and save the key.
    pub(super) fn register_key(
        &mut self,
        new: &CreateKey,
        lifecycle: &LifecyclePatch,
    ) -> Result<Key, ApplyError> {
        let rotation =
            new.rotation_period.map(|period| Rotation { period, next_at: self.now.plus(period) });
        let mut key = Key {
            id: new.id,
            namespace: new.namespace.clone(),
            name: new.name.clone(),
            algorithm: new.algorithm,
            purpose: new.purpose,
            state: KeyState::Enabled,
            primary: Version::FIRST,
            created_at: self.now,
            updated_at: self.now,
            description: new.description.clone(),
            labels: new.labels.clone(),
            rotation,
            deletion_protection: new.deletion_protection,
            traits: new.traits,
            revision: self.revision,
            lifecycle: KeyLifecycle::default(),
        };
        let takes_released_name = self.draft.get(&at::key(&key.namespace, &key.name))?.is_some();
        self.register_key_name(&key)?;
        if self.supports_lifecycle()? {
            // A KMIP client may register an old key whose end has passed, to decrypt old data.
            let unchecked_end =
                if new.traits.is_kmip_object && new.traits.is_imported() && self.has_format_6()? {
                    lifecycle.deactivate_at.value()
                } else {
                    self.check_future("deactivate_at", lifecycle.deactivate_at.value())?;
                    None
                };
            self.check_future("expires_at", lifecycle.expires_at.value())?;
            let is_pending =
                lifecycle.activate_at.value().map_or(new.traits.is_kmip_object, |at| at > self.now);
            key.lifecycle = KeyLifecycle {
                owner: Some(self.by.clone()),
                latest: Some(Version::FIRST),
                phase: if is_pending { Phase::PreActive } else { Phase::Active },
                awaits_import: awaits_import(new),
                activate_at: lifecycle.activate_at.value(),
                deactivate_at: unchecked_end,
                expires_at: lifecycle.expires_at.value(),
                ..KeyLifecycle::default()
            };
            if takes_released_name {
                // A change that was authorized for the old key must not apply to this one.
                key.lifecycle.rules.revision = self.revision;
                key.lifecycle.extensions.took_released_name = true;
            }
            key.lifecycle_mut().refresh_state();
            self.amend(&mut key, lifecycle)?;
        }
        Ok(key)
    }

    /// Registers a new key's name and id. Fails if either is already in use.
    pub(crate) fn register_key_name(&mut self, key: &Key) -> Result<(), ApplyError> {
        self.cluster()?;
        self.check_link(key, Version::FIRST)?;
        self.claim_name(&key.namespace, &key.name)?;
        if self.draft.get(&at::key_name(key.id))?.is_some() {
            return Err(Reject::already_exists(Noun::KEY, format_args!("id {}", key.id)).into());
        }
        Label::check_count(key.labels.len()).map_err(|error| Reject::Invalid(error.to_string()))?;
        self.draft.put(at::key_name(key.id), &(&key.namespace, &key.name));
        Ok(())
    }
}

fn awaits_import(new: &CreateKey) -> bool {
    // The material of a KMIP object or of a public key comes with the request, instead of later.
    new.traits.is_imported()
        && !new.traits.is_kmip_object
        && new.purpose != model_types::Purpose::PublicOnly
}
