//! Creates and deletes role bindings.

use model_types::limits::SUBJECT_BINDINGS_MAX;
use model_types::{BindingId, Scope, TokenRole};

use super::change::{CreateBinding, DeleteBinding};
use super::state::{Binding, BindingOrigin};
use super::{record_keys as at, view};
use crate::machine::{Applying, Holder, Principal, Receipt, Records, Reject, Stop};
use crate::namespaces::Countable;

impl<R: Records> Applying<'_, R> {
    pub(super) fn create_binding(&mut self, new: &CreateBinding) -> Result<Receipt, Stop> {
        self.access()?;
        let CreateBinding { id, holder, role, scope } = new.clone();
        if self.draft.get(&at::binding_of(&holder, &scope, role))?.is_some() {
            return Err(Reject::AlreadyExists(format!("a binding of `{role}` to {holder}")).into());
        }
        if view::bindings_of(&self.draft, &holder)?.len() >= SUBJECT_BINDINGS_MAX {
            let why = format!("{holder} has {SUBJECT_BINDINGS_MAX} bindings");
            return Err(Reject::QuotaExceeded(why).into());
        }
        let binding = self.bind(id, (holder, role, scope), BindingOrigin::Made)?;
        Ok(Receipt::Binding(Box::new(binding)))
    }

    pub(super) fn delete_binding(&mut self, it: &DeleteBinding) -> Result<Receipt, Stop> {
        let binding = view::binding(&self.draft, &it.scope, it.id)?
            .ok_or_else(|| Reject::NotFound(format!("the binding {}", it.id)))?;
        Reject::unless_expected(it.expected, Some(binding.revision))?;
        self.unbind(&binding)?;
        Ok(Receipt::Done)
    }

    pub(super) fn bind(
        &mut self,
        id: BindingId,
        (holder, role, scope): (Holder, TokenRole, Scope),
        origin: BindingOrigin,
    ) -> Result<Binding, Stop> {
        let (created_at, revision) = (self.now, self.revision);
        let binding = Binding { id, holder, role, scope, origin, created_at, revision };
        for record in records_of(&binding) {
            self.draft.put(record, &binding);
        }
        self.note_binding(&binding, 1)?;
        Ok(binding)
    }

    pub(crate) fn unbind(&mut self, binding: &Binding) -> Result<(), Stop> {
        for record in records_of(binding) {
            self.draft.remove(record);
        }
        self.note_binding(binding, -1)
    }

    /// Removes the role bindings and account of a principal that is permanently deleted.
    pub(super) fn forget_principal(&mut self, principal: Principal) -> Result<(), Stop> {
        let account = at::account(&principal);
        for binding in view::bindings_of(&self.draft, &Holder::Principal(principal))? {
            self.unbind(&binding)?;
        }
        self.draft.remove(account);
        Ok(())
    }

    /// Updates quota counts for an added or removed binding, and invalidates pending access
    /// decisions: those of the bound principal, or of the whole scope for a group binding.
    fn note_binding(&mut self, binding: &Binding, more: i32) -> Result<(), Stop> {
        if binding.origin == BindingOrigin::Made {
            self.count(&binding.scope, Countable::Bindings, more)?;
        }
        match &binding.holder {
            Holder::Principal(principal) => self.touch_account(principal),
            Holder::Group(..) => {
                self.count(&binding.scope, Countable::GroupBindings, more)?;
                self.touch_scope(&binding.scope)
            }
        }
    }
}

fn records_of(binding: &Binding) -> impl Iterator<Item = Vec<u8>> + use<> {
    let Binding { id, holder, role, scope, .. } = binding;
    let of_group = matches!(holder, Holder::Group(..))
        .then(|| [&at::group_bindings(scope)[..], &id.0].concat());
    [at::binding(scope, *id), at::binding_of(holder, scope, *role)].into_iter().chain(of_group)
}
