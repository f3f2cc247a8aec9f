//! Stores and deletes Cedar policies. Each change bumps the access rule revision of the cluster,
//! namespace or key that the policy is attached to.

use model_types::limits::{CLUSTER_POLICIES_MAX, KEY_POLICIES_MAX, NAMESPACE_POLICIES_MAX};
use model_types::{Namespace, Scope};

use super::change::{PolicyChange, PutPolicy};
use super::state::Policy;
use super::{record_keys as at, view};
use crate::access::{self, PutOutcome};
use crate::keys;
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError, Principal, Receipt, Records, Reject};
use crate::namespaces::QuotaResource;

impl<R: Records> ApplyContext<'_, R> {
    pub(crate) fn change_policies(&mut self, change: &PolicyChange) -> Result<Receipt, ApplyError> {
        self.access()?;
        let (scope, id) = change.scope_and_id();
        let (record, before) = (at::policy(scope, id), view::policy(&self.draft, scope, id)?);
        if let Some(before) = &before {
            self.remove_policy(record.clone(), before)?;
        }
        let revision = before.map(|it| it.revision);
        let receipt = match change {
            PolicyChange::PutPolicy(it) => {
                Reject::check_revision(it.expected, revision)?;
                self.add_policy(record, it, revision.is_none())?;
                Receipt::Put(PutOutcome { revision: self.revision, is_new: revision.is_none() })
            }
            PolicyChange::DeletePolicy(it) => {
                revision.ok_or_else(|| Reject::NotFound(format!("the policy {id}")))?;
                Reject::check_revision(it.expected, revision)?;
                self.count(scope, QuotaResource::Policies, -1)?;
                Receipt::Done
            }
        };
        match scope {
            Scope::Cluster | Scope::Namespace(_) => self.bump_scope_revision(scope)?,
            Scope::Key(namespace, name) => {
                let mut key = keys::view::key(&self.draft, namespace, name)?
                    .ok_or_else(|| Reject::NotFound(format!("the key {name}")))?;
                key.lifecycle.rules.revision = self.revision;
                key.lifecycle.rules.has_policies =
                    !view::policies(&self.draft, scope, None, 1)?.is_empty();
                self.save_key_with_receipt(key)?;
            }
        }
        Ok(receipt)
    }

    /// Removes all policies of a deleted namespace and of its destroyed keys.
    pub(crate) fn drop_policies(&mut self, namespace: &Namespace) -> Result<(), ApplyError> {
        for (record, value) in self.draft.scan(&at::all_in(namespace), None, usize::MAX)? {
            let policy = parse(&record, &value)?;
            self.remove_policy(record, &policy)?;
        }
        Ok(())
    }

    fn add_policy(
        &mut self,
        record: Vec<u8>,
        put: &PutPolicy,
        is_new: bool,
    ) -> Result<(), ApplyError> {
        let PutPolicy { scope, id, text, description, .. } = put.clone();
        if is_new {
            let max = match scope {
                Scope::Cluster => CLUSTER_POLICIES_MAX,
                Scope::Namespace(_) => NAMESPACE_POLICIES_MAX,
                Scope::Key(..) => KEY_POLICIES_MAX,
            } as usize;
            if self.draft.scan(&at::policies(&scope), None, max)?.len() == max {
                let message = format!("policies of {scope}: at most {max}");
                return Err(Reject::QuotaExceeded(message).into());
            }
            self.count(&scope, QuotaResource::Policies, 1)?;
        }
        let policy = Policy { revision: self.revision, text, description };
        for machine in policy.machines() {
            if access::view::machine(&self.draft, machine)?.is_some() {
                self.draft.put(at::machine_policy(machine, &record), &(&scope, &id));
                self.bump_account_revision(&Principal::Machine(machine))?;
            }
        }
        if put.singles_out {
            self.draft.put(at::targeted_forbid(&record), &scope);
        }
        self.draft.put(record, &policy);
        Ok(())
    }

    fn remove_policy(&mut self, record: Vec<u8>, policy: &Policy) -> Result<(), ApplyError> {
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
