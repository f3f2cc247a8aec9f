//! Creates, updates, freezes and deletes namespaces.

use model_types::{Namespace, Scope};

use super::change::{CreateNamespace, DeleteNamespace, NamespaceChange};
use super::state::{
    KeyCountCursor, NamespaceRecord, NamespaceState, QuotaResource, ResourceCounts,
};
use super::{record_keys as at, view};
use crate::access;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_namespaces(
        &mut self,
        change: &NamespaceChange,
    ) -> Result<Receipt, ApplyError> {
        self.access()?;
        let record = match change {
            NamespaceChange::CreateNamespace(it) => self.new_namespace(it)?,
            NamespaceChange::UpdateNamespace(it) => NamespaceRecord {
                labels: it.labels.clone(),
                quotas: it.quotas,
                ..self.namespace(&it.name, it.expected)?
            },
            NamespaceChange::FreezeNamespace(it) => NamespaceRecord {
                state: if it.is_frozen { NamespaceState::Frozen } else { NamespaceState::Active },
                ..self.namespace(&it.name, it.expected)?
            },
            NamespaceChange::DeleteNamespace(it) => return self.delete_namespace(it),
            NamespaceChange::CountKeys(_) => return self.count_keys().map(|()| Receipt::Done),
        };
        Ok(Receipt::Namespace(Box::new(self.put_namespace(record))))
    }

    pub(crate) fn begin_default_namespace(&mut self) -> Result<(), ApplyError> {
        let (name, labels, quotas) = Default::default();
        let record = self.new_namespace(&CreateNamespace { name, labels, quotas })?;
        self.put_namespace(record);
        self.draft.put(at::key_count(), &KeyCountCursor(None));
        self.count_keys()
    }

    fn new_namespace(&mut self, new: &CreateNamespace) -> Result<NamespaceRecord, ApplyError> {
        let CreateNamespace { name, labels, quotas } = new.clone();
        if self.draft.get(&at::namespace(&name))?.is_some() {
            return Err(Reject::already_exists(Noun::NAMESPACE, name).into());
        }
        self.count(&Scope::Cluster, QuotaResource::Namespaces, 1)?;
        let state = NamespaceState::Active;
        let created_at = self.now;
        let revision = self.revision;
        Ok(NamespaceRecord { rules: revision, name, state, labels, quotas, created_at, revision })
    }

    fn delete_namespace(&mut self, it: &DeleteNamespace) -> Result<Receipt, ApplyError> {
        let record = self.namespace(&it.name, it.expected)?;
        if it.name == Namespace::DEFAULT {
            return Err(Reject::WrongState("the namespace default cannot be deleted".into()).into());
        }
        let scope = Scope::Namespace(it.name.clone());
        let ResourceCounts { keys, tokens, machines, .. } = view::counts(&self.draft, &scope)?;
        if [keys, tokens, machines] != [0; 3] {
            return Err(Reject::WrongState(format!(
                "the namespace is not empty (keys: {keys}, tokens: {tokens}, machines: {machines}): \
                 destroy and revoke them first"
            ))
            .into());
        }
        for binding in access::view::bindings(&self.draft, &scope, None, usize::MAX)? {
            self.unbind(&binding)?;
        }
        self.drop_policies(&it.name)?;
        self.drop_approval_rules(&it.name)?;
        self.draft.remove(at::counts(&scope));
        self.count(&Scope::Cluster, QuotaResource::Namespaces, -1)?;
        self.put_namespace(NamespaceRecord { state: NamespaceState::Deleted, ..record });
        Ok(Receipt::Done)
    }

    fn put_namespace(&mut self, record: NamespaceRecord) -> NamespaceRecord {
        let record = NamespaceRecord { rules: self.revision, revision: self.revision, ..record };
        self.draft.put(at::namespace(&record.name), &record);
        record
    }
}
