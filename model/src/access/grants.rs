//! Grants: permissions on one key that a principal has delegated to another.

use std::collections::{BTreeMap, BTreeSet};

use model_types::limits::KEY_GRANTS_MAX;
use model_types::{
    AuthMethod, GrantId, GrantOperation, KeyId, KeyName, Namespace, Network, Operation, Revision,
    Time,
};
use serde::{Deserialize, Serialize};

use super::CredentialId;
use super::suspended::is_suspended;
use crate::keys::KeyChangeTarget;
use crate::machine::details::{non_empty_list, text};
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{
    ApplyContext, ApplyError, Noun, Principal, Receipt, Records, Reject, StateReadError,
};

/// Lets a principal perform some operations with one key, for as long as the grantor is allowed to
/// perform them.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Grant {
    pub revision: Revision,
    pub id: GrantId,
    pub namespace: Namespace,
    pub key: KeyName,
    pub key_id: KeyId,
    pub name: Option<String>,
    pub grantee: Principal,
    pub retiring: Option<Principal>,
    pub grantor: Grantor,
    /// Set if the grantor has these permissions only through another grant.
    pub parent: Option<GrantId>,
    pub operations: BTreeSet<GrantOperation>,
    pub constraints: GrantConstraints,
    pub not_before: Option<Time>,
    pub expires_at: Option<Time>,
    pub created_at: Time,
}

/// The creator of a grant, with the groups and login details that they had when they created it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Grantor {
    pub principal: Principal,
    pub groups: Vec<String>,
    pub method: AuthMethod,
    pub mfa: bool,
}

/// The conditions that a request must meet to use a grant.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct GrantConstraints {
    pub aad_equal: Option<BTreeMap<String, String>>,
    pub aad_include: Option<BTreeMap<String, String>>,
    pub aad_sha256: Option<[u8; 32]>,
    pub source: Vec<Network>,
    pub is_sealed_only: bool,
}

impl Grant {
    /// The parts of the grant that its audit record leaves out.
    pub(crate) fn approval_details(&self) -> Vec<(String, String)> {
        let GrantConstraints { aad_equal, aad_include, aad_sha256, source, is_sealed_only } =
            &self.constraints;
        let members = |members: &BTreeMap<String, String>| {
            let quoted = members.iter().map(|(name, value)| {
                format!("\"{}\"=\"{}\"", name.escape_default(), value.escape_default())
            });
            format!("{{{}}}", quoted.collect::<Vec<_>>().join(", "))
        };
        let details = [
            ("aad_equal", aad_equal.as_ref().map(members)),
            ("aad_include", aad_include.as_ref().map(members)),
            ("aad_sha256", aad_sha256.map(hex::encode)),
            ("source", non_empty_list(source)),
            ("sealed_only", is_sealed_only.then(|| true.to_string())),
            ("not_before", self.not_before.and_then(|at| text(at.0))),
            ("retiring", self.retiring.as_ref().and_then(text)),
        ];
        details.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
}

/// The field of a grant in which a principal appears.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum GrantParty {
    Grantee,
    Retiring,
    Grantor,
}

/// Stores a grant. Does nothing if the key already has an unexpired grant with this id.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutGrant(pub Grant);

/// Deletes a grant, and all grants that were made under it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeGrant {
    pub namespace: Namespace,
    pub key: KeyName,
    pub id: GrantId,
}

impl GrantConstraints {
    /// Whether an AAD that is a JSON object with these members satisfies `aad_equal` and
    /// `aad_include`.
    pub fn allows_members(&self, members: &BTreeMap<String, String>) -> bool {
        self.aad_equal.as_ref().is_none_or(|it| it == members)
            && self
                .aad_include
                .iter()
                .flatten()
                .all(|(name, value)| members.get(name) == Some(value))
    }

    /// Whether every request that meets these constraints also meets those of `parent`.
    fn is_within(&self, parent: &Self) -> bool {
        let has_members = match &self.aad_equal {
            Some(members) => parent.allows_members(members),
            None => {
                parent.aad_equal.is_none()
                    && parent.allows_members(&self.aad_include.clone().unwrap_or_default())
            }
        };
        let is_covered = |own: &Network| parent.source.iter().any(|it| it.includes(*own));
        has_members
            && parent.aad_sha256.is_none_or(|it| self.aad_sha256 == Some(it))
            && (parent.source.is_empty()
                || (!self.source.is_empty() && self.source.iter().all(is_covered)))
            && self.is_sealed_only >= parent.is_sealed_only
    }
}

impl Grant {
    pub fn has_expired(&self, now: Time) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Whether the grant permits `operation`. A grant to make data keys also permits making them
    /// without the plaintext.
    pub fn includes(&self, operation: GrantOperation) -> bool {
        self.operations.contains(&operation) || self.operations.contains(&operation.unrestricted())
    }

    /// Whether the grantee of `parent` may delegate this grant, which must be no broader than
    /// `parent`. This grant needs no expiry of its own, because it is deleted together with
    /// `parent`.
    pub fn is_within(&self, parent: &Self) -> bool {
        parent.grantee == self.grantor.principal
            && parent.includes(GrantOperation::CreateGrant)
            && self.operations.iter().all(|it| parent.includes(*it))
            && self.constraints.is_within(&parent.constraints)
            && self.expires_at.zip(parent.expires_at).is_none_or(|(own, limit)| own <= limit)
    }

    /// The value by which a namespace's grants are sorted and paged.
    pub fn sort_key(&self) -> String {
        format!("{}\0{}", self.key, self.id)
    }

    fn record(&self) -> Vec<u8> {
        record(&self.namespace, &self.key, self.id)
    }

    fn index_records(&self) -> impl Iterator<Item = Vec<u8>> {
        let parties =
            [(GrantParty::Grantee, &self.grantee), (GrantParty::Grantor, &self.grantor.principal)];
        let retiring = self.retiring.iter().map(|it| (GrantParty::Retiring, it));
        parties.into_iter().chain(retiring).map(|party| [index(party), self.record()].concat())
    }
}

/// The prefix of the grants in a namespace, or on one of its keys.
fn prefix(namespace: &Namespace, key: Option<&KeyName>) -> Vec<u8> {
    let key = key.map_or_default(|it| [it.as_bytes(), &[0]].concat());
    record_key(tables::KEY_GRANT, &[namespace.as_bytes(), &[0], &key])
}

fn record(namespace: &Namespace, key: &KeyName, id: GrantId) -> Vec<u8> {
    [prefix(namespace, Some(key)), id.to_string().into_bytes()].concat()
}

/// The prefix of the index entries for the grants that name `principal` as `party`. The rest of an
/// entry's key, and its value, are the grant's storage key.
fn index((party, principal): (GrantParty, &Principal)) -> Vec<u8> {
    record_key(tables::KEY_GRANT_OF, &[principal.to_string().as_bytes(), &[0, party as u8]])
}

fn indexed(
    records: &dyn Records,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<Grant>, StateReadError> {
    let found = range::<Vec<u8>>(records, prefix, after, limit)?;
    found.iter().filter_map(|it| read(records, it).transpose()).collect()
}

pub fn key_grant(
    records: &dyn Records,
    namespace: &Namespace,
    key: &KeyName,
    id: GrantId,
) -> Result<Option<Grant>, StateReadError> {
    read(records, &record(namespace, key, id))
}

/// Finds a deleted grant in the access history.
pub fn removed_grant(
    records: &dyn Records,
    namespace: &Namespace,
    key: &KeyName,
    id: GrantId,
) -> Result<Option<Grant>, StateReadError> {
    crate::history::last_value(records, &record(namespace, key, id))
}

/// Returns a page of the grants in a namespace or on one key, optionally only those that name a
/// principal. `after` is a [`Grant::sort_key`], or just the id if `key` is given.
pub fn key_grants(
    records: &dyn Records,
    (namespace, key): (&Namespace, Option<&KeyName>),
    party: Option<(GrantParty, &Principal)>,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<Grant>, StateReadError> {
    let prefix = prefix(namespace, key);
    let after = after.map(str::as_bytes);
    match party {
        Some(party) => indexed(records, &[index(party), prefix].concat(), after, limit),
        None => range(records, &prefix, after, limit),
    }
}

/// Returns the grants in all namespaces that name a principal.
pub fn grants_naming(
    records: &dyn Records,
    party: (GrantParty, &Principal),
) -> Result<Vec<Grant>, StateReadError> {
    indexed(records, &index(party), None, usize::MAX)
}

impl ApplyContext<'_> {
    pub(super) fn put_grant(&mut self, PutGrant(new): &PutGrant) -> Result<Receipt, ApplyError> {
        let target = KeyChangeTarget {
            namespace: new.namespace.clone(),
            name: new.key.clone(),
            revision: None,
        };
        self.load_target_for(&target, Operation::Maintain)?;
        match read::<Grant>(&self.draft, &new.record())? {
            Some(old) if old.has_expired(self.now) => self.remove_grant(&old)?,
            // Making a suspended grant again replaces it, so that the new one works.
            Some(old) if is_suspended(&self.draft, &CredentialId::Grant(old.id))? => {
                self.remove_grant(&old)?;
            }
            Some(_) => return Ok(Receipt::Done),
            None => {}
        }
        if self.draft.scan(&prefix(&new.namespace, Some(&new.key)), None, KEY_GRANTS_MAX)?.len()
            == KEY_GRANTS_MAX
        {
            return Err(Reject::quota_of(
                "grants",
                format_args!("the key {}", new.key),
                KEY_GRANTS_MAX,
            )
            .into());
        }
        let grant = Grant { revision: self.revision, ..new.clone() };
        self.put_records_of(&grant);
        // The privilege-escalation check for a machine's new credential depends on its grants.
        if let Principal::Machine(_) = grant.grantee {
            self.bump_account_revision(&grant.grantee)?;
        }
        Ok(Receipt::Done)
    }

    pub(super) fn revoke_grant(&mut self, it: &RevokeGrant) -> Result<Receipt, ApplyError> {
        let grant = key_grant(&self.draft, &it.namespace, &it.key, it.id)?;
        self.remove_grant(&grant.ok_or_else(|| Reject::not_found(Noun::GRANT, it.id))?)?;
        Ok(Receipt::Done)
    }

    pub(super) fn remove_grant(&mut self, grant: &Grant) -> Result<(), ApplyError> {
        self.remove_records_of(grant);
        self.clear_suspension(&CredentialId::Grant(grant.id))?;
        if grant.includes(GrantOperation::CreateGrant) {
            let place = (&grant.namespace, Some(&grant.key));
            let party = (GrantParty::Grantor, &grant.grantee);
            for child in key_grants(&self.draft, place, Some(party), None, KEY_GRANTS_MAX)? {
                if child.parent == Some(grant.id) {
                    self.remove_grant(&child)?;
                }
            }
        }
        Ok(())
    }

    /// Deletes the grants that name a principal as `party`, and were made before `until`.
    pub(super) fn remove_grants_naming(
        &mut self,
        party: (GrantParty, &Principal),
        until: Time,
    ) -> Result<(), ApplyError> {
        let grants = grants_naming(&self.draft, party)?;
        grants.iter().filter(|it| it.created_at < until).try_for_each(|it| self.remove_grant(it))
    }

    /// Deletes the grants on one key.
    pub(crate) fn drop_grants(
        &mut self,
        namespace: &Namespace,
        key: &KeyName,
    ) -> Result<(), ApplyError> {
        for grant in key_grants(&self.draft, (namespace, Some(key)), None, None, usize::MAX)? {
            self.remove_records_of(&grant);
            self.clear_suspension(&CredentialId::Grant(grant.id))?;
        }
        Ok(())
    }

    /// Stores the grants on a renamed key under its new name.
    pub(crate) fn move_grants(
        &mut self,
        (namespace, old_name): (&Namespace, &KeyName),
        new_name: &KeyName,
    ) -> Result<(), ApplyError> {
        for old in key_grants(&self.draft, (namespace, Some(old_name)), None, None, usize::MAX)? {
            self.remove_records_of(&old);
            self.put_records_of(&Grant { key: new_name.clone(), ..old });
        }
        Ok(())
    }

    fn put_records_of(&mut self, grant: &Grant) {
        for index in grant.index_records() {
            self.draft.put(index, &grant.record());
        }
        self.draft.put(grant.record(), grant);
        self.schedule_expiry(grant.expires_at, grant.record());
    }

    fn remove_records_of(&mut self, grant: &Grant) {
        for record in grant.index_records().chain([grant.record()]) {
            self.draft.remove(record);
        }
    }
}
