//! A key's policy in the language of AWS KMS. It is stored to be shown, and enforced as Cedar policies.

use model_types::limits::KEY_POLICIES_MAX;
use model_types::{AWS_POLICY_PREFIX, KeyId, Name, Scope};
use serde::{Deserialize, Serialize};

use super::change::PutPolicy;
use super::{record_keys as at, view};
use crate::keys;
use crate::machine::details::{Details, text};
use crate::machine::records::range;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Records, Reject, StateReadError};
use crate::namespaces::QuotaResource;

/// A document is stored in parts of this size, because records must be small.
const PART_BYTES: usize = 3_000;

/// A policy document and its translation.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PolicyDocument {
    pub text: String,
    /// Each has the id that [`Self::policy_id`] gives to its position.
    pub policies: Vec<PutPolicy>,
    /// Whether the document makes the key `policy_only`, so that roles no longer apply to it.
    pub is_policy_only: bool,
}

/// Replaces a key's policy document, and the policies that were made from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutPolicyDocument {
    pub scope: Scope,
    /// The id of the first policy.
    pub id: Name,
    pub document: PolicyDocument,
}

/// The flag tells whether the document made its key `policy_only`.
type DocumentPart = (bool, Vec<u8>);

impl PolicyDocument {
    pub fn policy_id(position: usize) -> Name {
        Name::new(format!("{AWS_POLICY_PREFIX}{}", position + 1)).expect("the id is plain")
    }

    /// Whether `id` is one of the names that the Cedar translation of an AWS key policy uses.
    pub fn is_policy_id(id: &str) -> bool {
        id.starts_with(AWS_POLICY_PREFIX)
    }

    pub(crate) fn details(&self) -> Details {
        let texts: Vec<_> = self.policies.iter().map(|it| &it.text[..]).collect();
        vec![("policy_only", text(self.is_policy_only)), ("text", text(texts.join("\n")))]
    }
}

fn parts(records: &dyn Records, key: KeyId) -> Result<Vec<DocumentPart>, StateReadError> {
    range(records, &record_key(tables::POLICY_DOCUMENT, &[&key.0]), None, usize::MAX)
}

fn part_record(key: KeyId, position: usize) -> Vec<u8> {
    record_key(tables::POLICY_DOCUMENT, &[&key.0, &(position as u64).to_be_bytes()])
}

pub fn policy_document(
    records: &dyn Records,
    key: KeyId,
) -> Result<Option<String>, StateReadError> {
    let bytes: Vec<_> = parts(records, key)?.into_iter().flat_map(|(_, bytes)| bytes).collect();
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()).filter(|it| !it.is_empty()))
}

/// Returns the id of the first key after `after` that has a document.
pub fn next_key_with_document(
    records: &dyn Records,
    after: Option<KeyId>,
) -> Result<Option<KeyId>, StateReadError> {
    let after = after.map(|key| part_record(key, usize::MAX));
    let next = records.scan(&[tables::POLICY_DOCUMENT], after.as_deref(), 1)?.pop();
    let key_of = |(record, _): (Vec<u8>, _)| {
        record[1..].first_chunk().copied().map(KeyId).ok_or_else(|| tables::malformed(&record))
    };
    next.map(key_of).transpose()
}

impl ApplyContext<'_> {
    /// Whether a policy with this id would belong to a key's document.
    pub(crate) fn is_from_document(&self, scope: &Scope, id: &Name) -> Result<bool, ApplyError> {
        let (Scope::Key(namespace, name), true) = (scope, id.starts_with(AWS_POLICY_PREFIX)) else {
            return Ok(false);
        };
        let Some(key) = keys::view::key(&self.draft, namespace, name)? else { return Ok(false) };
        Ok(!parts(&self.draft, key.id)?.is_empty())
    }

    pub(crate) fn replace_policy_document(
        &mut self,
        scope: &Scope,
        new: Option<&PolicyDocument>,
    ) -> Result<(), ApplyError> {
        let mut key = self.key_of(scope)?;
        let before = parts(&self.draft, key.id)?;
        for position in 0..before.len() {
            self.draft.remove(part_record(key.id, position));
        }
        for (id, policy) in view::policies(&self.draft, scope, None, KEY_POLICIES_MAX as usize)? {
            if id.starts_with(AWS_POLICY_PREFIX) {
                self.remove_policy(at::policy(scope, &id), &policy)?;
                self.count(scope, QuotaResource::Policies, -1)?;
            }
        }
        // Clear `policy_only` only if the previous document set it, and not if a caller set it
        // directly.
        let rules = &mut key.lifecycle.rules;
        rules.is_policy_only &= !before.iter().any(|(is_policy_only, _)| *is_policy_only);
        if let Some(PolicyDocument { text, policies, is_policy_only }) = new {
            let sets_flag = *is_policy_only && !rules.is_policy_only;
            rules.is_policy_only |= is_policy_only;
            for (position, bytes) in text.as_bytes().chunks(PART_BYTES).enumerate() {
                self.draft.put(part_record(key.id, position), &(sets_flag, bytes));
            }
            for policy in policies {
                if policy.scope != *scope {
                    return Err(Reject::Invalid(
                        "a document's policies must belong to its key".into(),
                    )
                    .into());
                }
                self.add_policy(policy, true)?;
            }
        }
        self.save_key_rules(scope, key)
    }
}
