//! Creates and deletes role bindings.

use model_types::limits::SUBJECT_BINDINGS_MAX;
use model_types::{BindingId, Scope, TokenRole};

use super::change::{CreateBinding, DeleteBinding};
use super::state::{Binding, BindingOrigin};
use super::{record_keys as at, view};
use crate::machine::{
    ApplyContext, ApplyError, Noun, Principal, Receipt, Records, Reject, RoleHolder,
};
use crate::namespaces::QuotaResource;

impl ApplyContext<'_> {
    pub(super) fn create_binding(&mut self, new: &CreateBinding) -> Result<Receipt, ApplyError> {
        self.access()?;
        let CreateBinding { id, holder, role, scope } = new.clone();
        if self.draft.get(&at::binding_of(&holder, &scope, role))?.is_some() {
            return Err(Reject::already_exists(
                Noun::SOME_BINDING,
                format_args!("of `{role}` to {holder}"),
            )
            .into());
        }
        if view::bindings_of(&self.draft, &holder)?.len() >= SUBJECT_BINDINGS_MAX {
            let message = format!("{holder} has {SUBJECT_BINDINGS_MAX} bindings");
            return Err(Reject::QuotaExceeded(message).into());
        }
        let binding = self.bind(id, (holder, role, scope), BindingOrigin::Made)?;
        Ok(Receipt::Binding(Box::new(binding)))
    }

    pub(super) fn delete_binding(&mut self, it: &DeleteBinding) -> Result<Receipt, ApplyError> {
        let binding = view::binding(&self.draft, &it.scope, it.id)?
            .ok_or_else(|| Reject::not_found(Noun::BINDING, it.id))?;
        Reject::check_revision(it.expected, Some(binding.revision))?;
        self.unbind(&binding)?;
        Ok(Receipt::Done)
    }

    pub(super) fn bind(
        &mut self,
        id: BindingId,
        (holder, role, scope): (RoleHolder, TokenRole, Scope),
        origin: BindingOrigin,
    ) -> Result<Binding, ApplyError> {
        let created_at = self.now;
        let revision = self.revision;
        let binding = Binding { id, holder, role, scope, origin, created_at, revision };
        for record in binding_record_keys(&binding) {
            self.draft.put(record, &binding);
        }
        self.track_binding_change(&binding, 1)?;
        Ok(binding)
    }

    pub(crate) fn unbind(&mut self, binding: &Binding) -> Result<(), ApplyError> {
        for record in binding_record_keys(binding) {
            self.draft.remove(record);
        }
        self.track_binding_change(binding, -1)
    }

    /// Removes the role bindings, client certificates and the `Account` record of a token or machine identity that is
    /// permanently deleted.
    pub(super) fn remove_principal(&mut self, principal: Principal) -> Result<(), ApplyError> {
        self.remove_certificates_of(&principal)?;
        self.remove_access_keys_of(&principal)?;
        for party in [super::GrantParty::Grantee, super::GrantParty::Grantor] {
            self.remove_grants_naming((party, &principal), model_types::Time(u64::MAX))?;
        }
        let people = crate::approvals::people::people_record(&principal);
        if self.draft.get(&people)?.is_some() {
            self.draft.remove(people);
        }
        let account = at::account(&principal);
        for binding in view::bindings_of(&self.draft, &RoleHolder::Principal(principal))? {
            self.unbind(&binding)?;
        }
        self.draft.remove(account);
        Ok(())
    }

    /// Updates quota counts after a role binding was added or removed. Also bumps a revision so
    /// that requests in flight are authorized again: the principal's revision or, if the role is
    /// bound to a group, that of the whole namespace or cluster.
    fn track_binding_change(&mut self, binding: &Binding, delta: i32) -> Result<(), ApplyError> {
        if binding.origin == BindingOrigin::Made {
            self.count(&binding.scope, QuotaResource::Bindings, delta)?;
        }
        match &binding.holder {
            RoleHolder::Principal(principal) => self.bump_account_revision(principal),
            RoleHolder::Group(..) => {
                self.count(&binding.scope, QuotaResource::GroupBindings, delta)?;
                self.bump_scope_revision(&binding.scope)
            }
        }
    }
}

fn binding_record_keys(binding: &Binding) -> impl Iterator<Item = Vec<u8>> + use<> {
    let Binding { id, holder, role, scope, .. } = binding;
    let group_index_key = matches!(holder, RoleHolder::Group(..))
        .then(|| [&at::group_bindings(scope)[..], &id.0].concat());
    [at::binding(scope, *id), at::binding_of(holder, scope, *role)]
        .into_iter()
        .chain(group_index_key)
}
