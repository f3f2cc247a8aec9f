//! Creates, replaces and revokes KMIP objects.

use model_types::{LinkKind, Operation};

use crate::keys::attributes::{Attribute, KeyAttributes};
use crate::keys::change::{CreateObject, KeyChangeTarget, NewObject, RevokeObject};
use crate::keys::state::{Key, KeyState};
use crate::keys::step::LifecycleStep;
use crate::keys::view;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};

impl ApplyContext<'_> {
    pub(crate) fn create_objects(&mut self, it: &CreateObject) -> Result<Receipt, ApplyError> {
        let link = it.public.as_ref().map(|it| Attribute::link(LinkKind::PublicKey, it.key.id));
        let key = self.create_object(&it.object, link)?;
        if let Some(public) = &it.public {
            self.create_object(public, Some(Attribute::link(LinkKind::PrivateKey, key.id)))?;
        }
        Ok(Receipt::Key(Box::new(key)))
    }

    fn create_object(
        &mut self,
        new: &NewObject,
        link: Option<Attribute>,
    ) -> Result<Key, ApplyError> {
        let mut attributes: Vec<_> = new.attributes.iter().cloned().chain(link).collect();
        if let Some(name) = new.replaces.clone() {
            let target =
                KeyChangeTarget { namespace: new.key.namespace.clone(), name, revision: None };
            let replaced = self.load_target_for(&target, Operation::Maintain)?;
            let mut stored = view::key_attributes(&self.draft, replaced.id)?;
            stored.attributes.retain(|it| !it.is_name());
            stored.attributes.push(Attribute::link(LinkKind::Replacement, new.key.id));
            self.check_attributes(&stored.attributes)?;
            attributes.push(Attribute::link(LinkKind::Replaced, replaced.id));
            self.put_attributes(&replaced, &stored)?;
            self.save_key(replaced)?;
        }
        self.check_attributes(&attributes)?;
        let key = self.new_key(&new.key, &new.life)?;
        self.check_names(&key, &attributes)?;
        self.put_attributes(&key, &KeyAttributes { attributes, kmip: Some(new.properties) })?;
        self.save_key(key)
    }

    pub(crate) fn revoke_object(&mut self, it: &RevokeObject) -> Result<Receipt, ApplyError> {
        let mut before = self.load_target(&it.target)?;
        let target = it.target.at_any_revision();
        let id = before.id;
        let was_compromised = before.lifecycle.phase.compromise().is_some();
        // Some databases revoke a key that they never activated before they destroy it.
        if (before.state, &it.step) == (KeyState::PreActive, &LifecycleStep::Deactivate) {
            before.lifecycle_mut().apply_step(&it.step, self.now);
            self.save_key(before)?;
        } else {
            self.step(&target, None, &it.step)?;
        }
        let key = self.load_key(id)?;
        if !was_compromised {
            // The size limit is not checked, so that a revocation cannot fail because of it.
            let mut stored = view::key_attributes(&self.draft, id)?;
            stored.attributes.retain(|attribute| attribute.name != it.reason.name);
            stored.attributes.push(it.reason.clone());
            self.put_attributes(&key, &stored)?;
        }
        self.save_key_with_receipt(key)
    }
}

/// Rejects a new version of a KMIP object. Its clients hold the material, and expect an identifier
/// to always return the same bytes.
pub(super) fn check_may_add_version(key: &Key) -> Result<(), Reject> {
    if key.traits.is_linked() {
        return Err(Reject::linked_key_rotation());
    }
    if key.traits.is_kmip_object {
        let message = "a KMIP object has only one version: replace it with KMIP's Re-key operation";
        return Err(Reject::UnsupportedForKey(message.into()));
    }
    Ok(())
}
