//! The restrictions that a tombstone list carries in full, because a fingerprint can only show that
//! something is missing. A restore adds them to the backup's own, and never lifts one.

use model_types::{KeyId, Name, Namespace, Scope};
use sha2::{Digest, Sha256};

use super::repeat_revocations::may_forbid;
use super::revoked_machines::MachineRestrictions;
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError, Record, Records, StateReadError, tables};
use crate::{
    FreezeNamespace, Key, KeyReference, NamespaceState, Policy, PolicyDocument, PutPolicy,
    SuccessionNote, view,
};

/// The restrictions in a tombstone list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListedRestrictions {
    pub keys: Vec<KeyRestrictions>,
    pub policies: Vec<ForbidPolicy>,
    pub machines: Vec<MachineRestrictions>,
    /// The public keys that are derived from revoked bootstrap secrets.
    pub revoked_bootstrap_keys: Vec<[u8; 32]>,
}

/// The protective settings of a key, of which at least one is on.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyRestrictions {
    pub key: KeyId,
    pub is_policy_only: bool,
    pub deletion_protection: bool,
}

/// A policy that may have a `forbid` statement.
#[derive(Clone, Debug, PartialEq)]
pub struct ForbidPolicy {
    /// `None` for a policy of the cluster.
    pub namespace: Option<Namespace>,
    /// The key that has the policy. Its name could belong to another key in the backup.
    pub key: Option<KeyId>,
    pub id: Name,
    pub text: String,
}

/// The `forbid` statements of a policy. A restore brings back no `permit` beside them, since that may
/// have been revoked.
#[derive(Clone, Debug)]
pub struct Forbids {
    /// Empty if there are none.
    pub text: String,
    /// See [`PutPolicy::singles_out`].
    pub singles_out: bool,
}

/// Finds the `forbid` statements in a policy's text. This crate cannot parse Cedar.
pub type ParseForbids = fn(&str) -> Forbids;

impl Forbids {
    pub(super) fn into_change(self, scope: Scope, id: Name, description: String) -> PutPolicy {
        let Self { text, singles_out } = self;
        PutPolicy { scope, id, text, description, only_forbids: true, singles_out, expected: None }
    }
}

impl ListedRestrictions {
    /// Adds the restrictions of the key or policy that this record belongs to.
    pub(super) fn add(
        &mut self,
        records: &dyn Records,
        (name, value): &Record,
    ) -> Result<(), StateReadError> {
        if name[0] == tables::KEY_NAME {
            let id = name[1..].try_into().map_err(|_| tables::malformed(name))?;
            let key = view::key_by_id(records, KeyId(id))?;
            self.keys.extend(key.as_ref().and_then(KeyRestrictions::of));
            return Ok(());
        }
        let Policy { text, .. } = parse(name, value)?;
        if !may_forbid(&text) {
            return Ok(());
        }
        let (scope, id) = crate::policies::parse_policy_record(name)?;
        let key = match &scope {
            Scope::Key(namespace, name) => match view::key(records, namespace, name)? {
                Some(key) => Some(key.id),
                None => return Ok(()),
            },
            Scope::Cluster | Scope::Namespace(_) => None,
        };
        let namespace = scope.namespace().cloned();
        self.policies.push(ForbidPolicy { namespace, key, id, text });
        Ok(())
    }
}

impl KeyRestrictions {
    fn of(key: &Key) -> Option<Self> {
        let is_policy_only = key.lifecycle.rules.is_policy_only;
        let Key { id, deletion_protection, .. } = *key;
        (key.namespace != Namespace::SYSTEM && (is_policy_only || deletion_protection))
            .then_some(Self { key: id, is_policy_only, deletion_protection })
    }
}

impl ApplyContext<'_> {
    pub(crate) fn repeat_restrictions(
        &mut self,
        listed: &ListedRestrictions,
        parse_forbids: ParseForbids,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let mut notes = Vec::new();
        for restrictions in &listed.keys {
            notes.extend(self.restrict_key(restrictions)?);
        }
        for policy in &listed.policies {
            notes.extend(self.restore_forbid(policy, parse_forbids)?);
        }
        self.restrict_machines(&listed.machines)?;
        Ok(notes)
    }

    fn restrict_key(
        &mut self,
        listed: &KeyRestrictions,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let Some(mut key) = view::key_by_id(&self.draft, listed.key)? else {
            return Ok(Vec::new());
        };
        let mut settings = Vec::new();
        if listed.is_policy_only && !key.lifecycle.rules.is_policy_only {
            key.lifecycle.rules.is_policy_only = true;
            settings.push("policy_only");
        }
        // Deletion protection is not allowed on a key that is destroyed or scheduled for destruction.
        if listed.deletion_protection && !key.deletion_protection && !key.is_deleted() {
            key.deletion_protection = true;
            settings.push("deletion_protection");
        }
        let reference = KeyReference::new(&key, None);
        if !settings.is_empty() {
            key.lifecycle.rules.revision = self.revision;
            self.save_key(key)?;
        }
        let note = |setting| SuccessionNote::SettingRestored { key: reference.clone(), setting };
        Ok(settings.into_iter().map(note).collect())
    }

    fn restore_forbid(
        &mut self,
        listed: &ForbidPolicy,
        parse_forbids: ParseForbids,
    ) -> Result<Option<SuccessionNote>, ApplyError> {
        let Some(scope) = self.restored_scope(listed)? else { return Ok(None) };
        let stored = view::policies(&self.draft, &scope, None, usize::MAX)?;
        let forbids = parse_forbids(&listed.text);
        let is_same = |own: &Policy| {
            own.text == forbids.text
                || (may_forbid(&own.text) && parse_forbids(&own.text).text == forbids.text)
        };
        if forbids.text.is_empty() || stored.iter().any(|(_, own)| is_same(own)) {
            return Ok(None);
        }
        let listed_id = listed.id.clone();
        let is_taken = PolicyDocument::is_policy_id(&listed_id)
            || stored.iter().any(|(id, _)| *id == listed_id);
        let id = if is_taken { substitute_id(&forbids.text) } else { listed_id.clone() };
        let description = format!("restored from {listed_id} in a tombstone list");
        let put = forbids.into_change(scope.clone(), id.clone(), description);
        // A quota must neither fail the restore nor give access back.
        match (self.change_policies(&put.clone().into()), scope.namespace().cloned()) {
            (Ok(_), _) => {}
            (Err(ApplyError::Rejected(_)), None) => self.add_policy_beyond_quota(&put)?,
            (Err(ApplyError::Rejected(_)), Some(name)) => {
                let freeze = FreezeNamespace { name, is_frozen: true, expected: None };
                self.change_namespaces(&freeze.into())?;
                return Ok(Some(SuccessionNote::ForbidOverQuota { scope, listed_id }));
            }
            (Err(error), _) => return Err(error),
        }
        Ok(Some(SuccessionNote::ForbidRestored { scope, id, listed_id }))
    }

    /// Returns where a listed policy belongs, unless the backup lacks its namespace or key.
    fn restored_scope(&self, listed: &ForbidPolicy) -> Result<Option<Scope>, StateReadError> {
        let scope = match (&listed.namespace, listed.key) {
            (None, _) => return Ok(Some(Scope::Cluster)),
            (Some(name), None) => Some(Scope::Namespace(name.clone())),
            (Some(_), Some(id)) => {
                view::key_by_id(&self.draft, id)?.map(|key| Scope::Key(key.namespace, key.name))
            }
        };
        let Some(name) = scope.as_ref().and_then(Scope::namespace) else { return Ok(None) };
        let namespace = view::namespace(&self.draft, name)?;
        Ok(scope
            .filter(|_| namespace.is_some_and(|stored| stored.state != NamespaceState::Deleted)))
    }
}

fn substitute_id(text: &str) -> Name {
    let digest = hex::encode(&Sha256::digest(text)[..6]);
    Name::new(format!("restored-{digest}")).expect("the id is plain")
}
