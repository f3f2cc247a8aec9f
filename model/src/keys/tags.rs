//! Tags: name-value pairs on a key that allow any text. Unlike labels, they do not affect access.

use std::collections::{BTreeMap, BTreeSet};

use model_types::limits::KEY_TAGS_MAX;
use model_types::{KeyId, Operation, Scope};
use serde::{Deserialize, Serialize};

use super::{CreateKey, KeyChangeTarget};
use crate::PolicyDocument;
use crate::machine::records::range;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, StateReadError};

/// Removes some of a key's tags, and then sets others.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetTags {
    pub target: KeyChangeTarget,
    pub set: BTreeMap<String, String>,
    pub remove: BTreeSet<String>,
}

/// Creates a key together with its tags and its policy, so that it never exists without them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateTaggedKey {
    pub key: CreateKey,
    pub tags: BTreeMap<String, String>,
    pub policy: Option<PolicyDocument>,
}

fn record(key: KeyId, name: &str) -> Vec<u8> {
    record_key(tables::TAG, &[&key.0, name.as_bytes()])
}

pub fn tags(records: &dyn Records, key: KeyId) -> Result<BTreeMap<String, String>, StateReadError> {
    Ok(range::<(String, String)>(records, &record(key, ""), None, usize::MAX)?
        .into_iter()
        .collect())
}

impl ApplyContext<'_> {
    pub(super) fn set_tags(&mut self, it: &SetTags) -> Result<Receipt, ApplyError> {
        let key = self.load_target_for(&it.target, Operation::Maintain)?;
        for name in &it.remove {
            self.draft.remove(record(key.id, name));
        }
        self.add_tags(key.id, &it.set)?;
        self.save_key_with_receipt(key)
    }

    pub(super) fn create_tagged_key(
        &mut self,
        CreateTaggedKey { key, tags, policy }: &CreateTaggedKey,
    ) -> Result<Receipt, ApplyError> {
        self.create_key(key)?;
        self.add_tags(key.id, tags)?;
        if policy.is_some() {
            self.replace_policy_document(
                &Scope::Key(key.namespace.clone(), key.name.clone()),
                policy.as_ref(),
            )?;
        }
        Ok(Receipt::Key(Box::new(self.load_key(key.id)?)))
    }

    pub(super) fn drop_tags(&mut self, key: KeyId) -> Result<(), ApplyError> {
        for name in tags(&self.draft, key)?.keys() {
            self.draft.remove(record(key, name));
        }
        Ok(())
    }

    pub(super) fn add_tags(
        &mut self,
        key: KeyId,
        added: &BTreeMap<String, String>,
    ) -> Result<(), ApplyError> {
        for (name, value) in added {
            self.draft.put(record(key, name), &(name, value));
        }
        if tags(&self.draft, key)?.len() > KEY_TAGS_MAX {
            return Err(Reject::quota_of("tags", "a key", KEY_TAGS_MAX).into());
        }
        Ok(())
    }
}
