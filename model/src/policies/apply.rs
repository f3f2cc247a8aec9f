//! Stores and deletes Cedar policies. Each change bumps the access rule revision of the cluster,
//! namespace or key that the policy is attached to.

use model_types::limits::{CLUSTER_POLICIES_MAX, KEY_POLICIES_MAX, NAMESPACE_POLICIES_MAX};
use model_types::{Name, Namespace, Operation, Revision, Scope};

use super::change::{PolicyChange, PutPolicy};
use super::state::Policy;
use super::{record_keys as at, view};
use crate::access::{self, PutOutcome};
use crate::keys;
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError, Noun, Principal, Receipt, Records, Reject};
use crate::namespaces::QuotaResource;

impl ApplyContext<'_> {
    pub(crate) fn change_policies(&mut self, change: &PolicyChange) -> Result<Receipt, ApplyError> {
        self.access()?;
        let (scope, id) = change.scope_and_id();
        match change {
            PolicyChange::PutPolicyDocument(it) => {
                keys::check_key_state(&self.key_of(scope)?, Operation::Update)?;
                self.replace_policy_document(scope, Some(&it.document))?;
            }
            PolicyChange::PutPolicy(_) if self.is_from_document(scope, id)? => {
                let message = format!(
                    "{id} belongs to the key's AWS policy: use PutKeyPolicy, or delete this policy first"
                );
                return Err(Reject::WrongState(message).into());
            }
            PolicyChange::PutPolicy(it) => {
                let revision = self.take_policy(scope, id)?;
                Reject::check_revision(it.expected, revision)?;
                self.add_policy(it, revision.is_none())?;
                self.bump_rules(scope)?;
                return Ok(Receipt::Put(PutOutcome {
                    revision: self.revision,
                    is_new: revision.is_none(),
                }));
            }
            PolicyChange::DeletePolicy(it) => {
                let revision = self.take_policy(scope, id)?;
                revision.ok_or_else(|| Reject::not_found(Noun::POLICY, id))?;
                Reject::check_revision(it.expected, revision)?;
                self.count(scope, QuotaResource::Policies, -1)?;
                if self.is_from_document(scope, id)? {
                    self.replace_policy_document(scope, None)?;
                } else {
                    self.bump_rules(scope)?;
                }
            }
        }
        Ok(Receipt::Done)
    }

    /// Removes a policy if it exists, and returns its revision.
    fn take_policy(&mut self, scope: &Scope, id: &Name) -> Result<Option<Revision>, ApplyError> {
        let Some(before) = view::policy(&self.draft, scope, id)? else { return Ok(None) };
        self.remove_policy(at::policy(scope, id), &before)?;
        Ok(Some(before.revision))
    }

    fn bump_rules(&mut self, scope: &Scope) -> Result<(), ApplyError> {
        match scope {
            Scope::Cluster | Scope::Namespace(_) => self.bump_scope_revision(scope),
            Scope::Key(..) => self.save_key_rules(scope, self.key_of(scope)?),
        }
    }

    pub(super) fn key_of(&self, scope: &Scope) -> Result<keys::Key, ApplyError> {
        let Scope::Key(namespace, name) = scope else {
            return Err(Reject::Invalid(format!("{scope} is not a key")).into());
        };
        Ok(keys::view::key(&self.draft, namespace, name)?
            .ok_or_else(|| Reject::not_found(Noun::KEY, name))?)
    }

    pub(super) fn save_key_rules(
        &mut self,
        scope: &Scope,
        mut key: keys::Key,
    ) -> Result<(), ApplyError> {
        key.lifecycle.rules.revision = self.revision;
        key.lifecycle.rules.has_policies = !view::policies(&self.draft, scope, None, 1)?.is_empty();
        self.save_key_with_receipt(key).map(drop)
    }

    /// Removes all policies of a deleted namespace and of its destroyed keys.
    pub(crate) fn drop_policies(&mut self, namespace: &Namespace) -> Result<(), ApplyError> {
        for (record, value) in self.draft.scan(&at::all_in(namespace), None, usize::MAX)? {
            let policy = parse(&record, &value)?;
            self.remove_policy(record, &policy)?;
        }
        Ok(())
    }

    /// Attaches the policies of a renamed key to its new name.
    pub(crate) fn move_policies(&mut self, from: &Scope, to: &Scope) -> Result<(), ApplyError> {
        for (id, policy) in view::policies(&self.draft, from, None, usize::MAX)? {
            let old_record = at::policy(from, &id);
            let singles_out = self.draft.get(&at::targeted_forbid(&old_record))?.is_some();
            self.remove_policy(old_record, &policy)?;
            self.store_policy((to, &id), &policy, singles_out)?;
        }
        Ok(())
    }

    /// Adds a policy of the cluster, which has no counter of policies, even if there are too many.
    pub(crate) fn add_policy_beyond_quota(&mut self, put: &PutPolicy) -> Result<(), ApplyError> {
        self.add_policy(put, false)?;
        self.bump_rules(&put.scope)
    }

    pub(super) fn add_policy(&mut self, put: &PutPolicy, is_new: bool) -> Result<(), ApplyError> {
        let PutPolicy { scope, id, text, description, .. } = put.clone();
        if is_new {
            let max = match scope {
                Scope::Cluster => CLUSTER_POLICIES_MAX,
                Scope::Namespace(_) => NAMESPACE_POLICIES_MAX,
                Scope::Key(..) => KEY_POLICIES_MAX,
            } as usize;
            if self.draft.scan(&at::policies(&scope), None, max)?.len() == max {
                return Err(Reject::quota_of("policies", scope, max).into());
            }
            self.count(&scope, QuotaResource::Policies, 1)?;
        }
        let policy = Policy { revision: self.revision, text, description };
        self.store_policy((&scope, &id), &policy, put.singles_out)
    }

    fn store_policy(
        &mut self,
        (scope, id): (&Scope, &Name),
        policy: &Policy,
        singles_out: bool,
    ) -> Result<(), ApplyError> {
        let record = at::policy(scope, id);
        for machine in policy.machines() {
            if access::view::machine(&self.draft, machine)?.is_some() {
                self.draft.put(at::machine_policy(machine, &record), &(scope, id));
                self.bump_account_revision(&Principal::Machine(machine))?;
            }
        }
        if singles_out {
            self.draft.put(at::targeted_forbid(&record), scope);
        }
        self.draft.put(record, policy);
        Ok(())
    }

    pub(super) fn remove_policy(
        &mut self,
        record: Vec<u8>,
        policy: &Policy,
    ) -> Result<(), ApplyError> {
        for machine in policy.machines() {
            self.draft.remove(at::machine_policy(machine, &record));
            if access::view::machine(&self.draft, machine)?.is_some() {
                self.bump_account_revision(&Principal::Machine(machine))?;
            }
        }
        self.draft.remove(at::targeted_forbid(&record));
        self.draft.remove(record);
        Ok(())
    }
}
