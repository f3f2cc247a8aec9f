//! Lets a new key take the name of a deleted one (ADR 49).
//!
//! A key whose name is released keeps it until another key needs it. The old key is then renamed,
//! together with everything that is stored under its name.

use model_types::{KeyName, Namespace, Operation, Scope};
use serde::{Deserialize, Serialize};

use super::change::{KeyChangeTarget, RestoreKey};
use super::record_keys::{self as at, WHOLE_KEY};
use super::state::{Key, KeyState};
use super::step::LifecycleStep;
use super::{aliases, view};
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject};

/// Whether a key still has the name that its creator chose.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum NameStatus {
    #[default]
    Held,
    /// A new key may take the name.
    Released,
    /// Another key has taken the name `former`, and this key has a generated one.
    Replaced { former: KeyName },
}

/// Releases the name of a key that is destroyed or scheduled for destruction.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ReleaseName {
    pub target: KeyChangeTarget,
}

/// Gives a renamed key its former name back.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RestoreName {
    pub target: KeyChangeTarget,
}

/// Schedules a key's destruction after the default waiting period, and releases its name.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteKey {
    pub target: KeyChangeTarget,
}

/// Undoes [`DeleteKey`] with a backup of the key. `target` has the key's present name.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RestoreDeletedKey {
    pub target: KeyChangeTarget,
    pub restore: RestoreKey,
}

impl Key {
    /// Whether a new key may take this key's name.
    pub fn is_name_released(&self) -> bool {
        self.lifecycle.extensions.name == NameStatus::Released
    }

    /// The name that this key had until another key took it.
    pub fn former_name(&self) -> Option<&KeyName> {
        match &self.lifecycle.extensions.name {
            NameStatus::Replaced { former } => Some(former),
            NameStatus::Held | NameStatus::Released => None,
        }
    }

    /// The name that this key gets when another key takes its name. It does not contain the old
    /// name, so that a `permit` with a pattern does not match it by accident.
    pub fn generated_name(&self) -> KeyName {
        KeyName::new(format!("deleted-{}", self.id)).expect("an id is hexadecimal")
    }

    /// Whether the key is destroyed or scheduled for destruction.
    pub fn is_deleted(&self) -> bool {
        self.state.destroy_at().or(self.state.destroyed_at()).is_some()
    }
}

impl ApplyContext<'_> {
    pub(super) fn release_name(&mut self, target: &KeyChangeTarget) -> Result<Receipt, ApplyError> {
        let mut key = self.load_target(target)?;
        if !key.is_deleted() {
            let message = format!(
                "the key is {}: schedule its destruction before you release its name",
                key.state.kind()
            );
            return Err(Reject::WrongState(message).into());
        }
        if key.lifecycle.extensions.name != NameStatus::Held {
            return Ok(Receipt::Key(Box::new(key)));
        }
        key.lifecycle.extensions.name = NameStatus::Released;
        self.save_key_with_receipt(key)
    }

    pub(super) fn delete_key(&mut self, target: &KeyChangeTarget) -> Result<Receipt, ApplyError> {
        self.schedule_destruction(target, None, None)?;
        self.release_name(&target.at_any_revision())
    }

    pub(super) fn restore_name(&mut self, target: &KeyChangeTarget) -> Result<Receipt, ApplyError> {
        let mut key = self.load_target_for(target, Operation::Maintain)?;
        let Some(former) = key.former_name().cloned() else {
            return Err(Reject::WrongState("the key has never lost its name".into()).into());
        };
        self.claim_name(&key.namespace, &former)?;
        key.lifecycle.extensions.name = NameStatus::Held;
        Ok(Receipt::Key(Box::new(self.rename(key, former)?)))
    }

    pub(super) fn restore_deleted_key(
        &mut self,
        RestoreDeletedKey { target, restore }: &RestoreDeletedKey,
    ) -> Result<Receipt, ApplyError> {
        let is_renamed = self.load_target(target)?.former_name().is_some();
        let target = &target.at_any_revision();
        self.step(target, None, &LifecycleStep::CancelDestruction)?;
        if restore.key.state == KeyState::Enabled {
            self.step(target, None, &LifecycleStep::Enable)?;
        }
        if is_renamed {
            self.restore_name(target)?;
        }
        self.restore_key(restore)
    }

    /// Gives a recovered key its name back if that is free. An alias can take the name of a destroyed
    /// key without renaming it, so this may also have to rename the key now.
    pub(super) fn reclaim_name(&mut self, mut key: Key) -> Result<Key, ApplyError> {
        let name = key.former_name().unwrap_or(&key.name).clone();
        let holder = view::key(&self.draft, &key.namespace, &name)?;
        let is_free = holder.is_none_or(|holder| holder.id == key.id || holder.is_name_released())
            && aliases::alias(&self.draft, &key.namespace, &name)?.is_none();
        let (status, new_name) = match (is_free, key.former_name().is_some()) {
            (true, true) => (NameStatus::Held, name),
            (false, false) => (NameStatus::Replaced { former: name }, key.generated_name()),
            (true, false) | (false, true) => return Ok(key),
        };
        self.claim_name(&key.namespace, &new_name)?;
        key.lifecycle.extensions.name = status;
        self.rename(key, new_name)
    }

    /// Makes `name` available for another key. Fails if a key or an alias has it, unless that key's
    /// name is released.
    pub(super) fn claim_name(
        &mut self,
        namespace: &Namespace,
        name: &KeyName,
    ) -> Result<(), ApplyError> {
        match view::key(&self.draft, namespace, name)? {
            Some(mut old) if old.is_name_released() => {
                let generated = old.generated_name();
                if self.draft.get(&at::key(namespace, &generated))?.is_some() {
                    return Err(Reject::already_exists(Noun::KEY, generated).into());
                }
                old.lifecycle.extensions.name = NameStatus::Replaced { former: name.clone() };
                self.rename(old, generated)?;
            }
            Some(_) => return Err(Reject::already_exists(Noun::KEY, name).into()),
            None => {}
        }
        if self.draft.get(&aliases::record(namespace, name))?.is_some() {
            return Err(Reject::AlreadyExists(format!("an alias named {name}")).into());
        }
        Ok(())
    }

    fn rename(&mut self, mut key: Key, name: KeyName) -> Result<Key, ApplyError> {
        let namespace = key.namespace.clone();
        let old_name = std::mem::replace(&mut key.name, name);
        let old_scope = Scope::Key(namespace.clone(), old_name.clone());
        let new_scope = Scope::Key(namespace.clone(), key.name.clone());
        let old_reference = self.audit_key_reference(&namespace, &old_name, Some(WHOLE_KEY))?;

        self.move_policies(&old_scope, &new_scope)?;
        self.move_grants((&namespace, &old_name), &key.name)?;
        self.drop_exemptions(&old_scope)?;
        self.update_aliases(&key)?;
        if key.state.destroyed_at().is_none() {
            self.index_attributes(&key, &view::key_attributes(&self.draft, key.id)?);
        }
        self.draft.remove(at::key(&namespace, &old_name));
        self.draft.put(at::key_name(key.id), &(&namespace, &key.name));
        // Without a stored record to compare with, `save_key` would count the key as new.
        self.draft.put(at::key(&namespace, &key.name), &key);
        key.lifecycle.rules.revision = self.revision;
        let key = self.save_key(key)?;

        let new_reference = self.audit_key_reference(&namespace, &key.name, Some(WHOLE_KEY))?;
        self.append(merkle_log::Leaf {
            namespace: namespace.to_string(),
            keys: vec![old_reference, new_reference],
            ..self.event("rename_key", [])
        });
        Ok(key)
    }
}
