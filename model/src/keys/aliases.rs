//! Aliases: further names of a key, which can be moved to another key.

use model_types::limits::KEY_ALIASES_MAX;
use model_types::{KeyId, KeyName, Namespace, Operation, Time};
use serde::{Deserialize, Serialize};

use super::{Key, KeyChangeTarget, view};
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject, StateReadError};

/// An alias, which is unique among the aliases and the keys of its namespace.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Alias {
    pub name: String,
    pub key: KeyName,
    pub key_id: KeyId,
    pub created_at: Time,
    pub updated_at: Time,
}

/// Points an alias at the target key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PutAlias {
    pub target: KeyChangeTarget,
    pub name: String,
    /// The key that the alias must refer to now. `None` if the alias must not exist.
    pub previous: Option<KeyName>,
}

/// Deletes an alias that refers to the target key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteAlias {
    pub target: KeyChangeTarget,
    pub name: String,
}

pub(super) fn record(namespace: &Namespace, name: &str) -> Vec<u8> {
    record_key(tables::ALIAS, &[namespace.as_bytes(), &[0], name.as_bytes()])
}

fn index(key: KeyId, name: &str) -> Vec<u8> {
    record_key(tables::KEY_ALIAS, &[&key.0, name.as_bytes()])
}

pub fn alias(
    records: &dyn Records,
    namespace: &Namespace,
    name: &str,
) -> Result<Option<Alias>, StateReadError> {
    read(records, &record(namespace, name))
}

/// Returns a page of a namespace's aliases, ordered by name.
pub fn aliases(
    records: &dyn Records,
    namespace: &Namespace,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<Alias>, StateReadError> {
    range(records, &record(namespace, ""), after.map(str::as_bytes), limit)
}

/// Returns the names of a key's aliases, in order.
pub fn alias_names(records: &dyn Records, key: KeyId) -> Result<Vec<String>, StateReadError> {
    range(records, &index(key, ""), None, KEY_ALIASES_MAX)
}

impl ApplyContext<'_> {
    pub(super) fn put_alias(
        &mut self,
        PutAlias { target, name, previous }: &PutAlias,
    ) -> Result<Receipt, ApplyError> {
        let key = self.load_target_for(target, Operation::Maintain)?;
        let before = alias(&self.draft, &key.namespace, name)?;
        match (&before, previous) {
            (None, None) if self.is_name_free_for_alias(&key.namespace, name)? => {}
            (_, None) => {
                return Err(Reject::AlreadyExists(format!("an alias or key named {name}")).into());
            }
            (None, Some(_)) => return Err(Reject::not_found(Noun::ALIAS, name).into()),
            (Some(before), Some(previous)) if before.key == *previous => {
                self.draft.remove(index(before.key_id, name));
            }
            (Some(_), Some(_)) => return Err(Reject::StaleVersion { current: key.latest() }.into()),
        }
        if alias_names(&self.draft, key.id)?.len() >= KEY_ALIASES_MAX {
            return Err(Reject::quota_of(
                "aliases",
                format_args!("the key {}", key.name),
                KEY_ALIASES_MAX,
            )
            .into());
        }
        self.store_alias(&key, name, before.map_or(self.now, |it| it.created_at));
        self.save_key_with_receipt(key)
    }

    pub(super) fn is_name_free_for_alias(
        &self,
        namespace: &Namespace,
        name: &str,
    ) -> Result<bool, ApplyError> {
        let key = view::key(&self.draft, namespace, name)?;
        Ok(key.is_none_or(|key| key.state.destroyed_at().is_some())
            && alias(&self.draft, namespace, name)?.is_none())
    }

    pub(super) fn store_alias(&mut self, key: &Key, name: &str, created_at: Time) {
        let alias = Alias {
            name: name.to_owned(),
            key: key.name.clone(),
            key_id: key.id,
            created_at,
            updated_at: self.now,
        };
        self.draft.put(index(key.id, name), &alias.name);
        self.draft.put(record(&key.namespace, name), &alias);
    }

    pub(super) fn delete_alias(
        &mut self,
        DeleteAlias { target, name }: &DeleteAlias,
    ) -> Result<Receipt, ApplyError> {
        let alias = alias(&self.draft, &target.namespace, name)?;
        let alias = alias.ok_or_else(|| Reject::not_found(Noun::ALIAS, name))?;
        if alias.key != target.name {
            return Err(
                Reject::StaleVersion { current: self.load_key(alias.key_id)?.latest() }.into()
            );
        }
        let key = self.load_target(target)?;
        self.remove_alias(&key, name);
        self.save_key_with_receipt(key)
    }

    /// Stores a renamed key's new name in its aliases.
    pub(super) fn update_aliases(&mut self, key: &Key) -> Result<(), ApplyError> {
        for name in alias_names(&self.draft, key.id)? {
            if let Some(old) = alias(&self.draft, &key.namespace, &name)? {
                let new = Alias { key: key.name.clone(), ..old };
                self.draft.put(record(&key.namespace, &name), &new);
            }
        }
        Ok(())
    }

    pub(super) fn drop_aliases(&mut self, key: &Key) -> Result<(), ApplyError> {
        for name in alias_names(&self.draft, key.id)? {
            self.remove_alias(key, &name);
        }
        Ok(())
    }

    fn remove_alias(&mut self, key: &Key, name: &str) {
        self.draft.remove(index(key.id, name));
        self.draft.remove(record(&key.namespace, name));
    }
}
