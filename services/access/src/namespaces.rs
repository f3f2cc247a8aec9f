//! Creates, lists, updates, freezes and deletes namespaces.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Counts, CreateNamespace, DeleteNamespace, FreezeNamespace, NamespaceRecord, NamespaceState,
    Quotas, Records, UpdateNamespace, view,
};
use model_types::{Namespace, Revision, Right, Scope};
use pipeline::{Changed, EntityKind, Error, Invocation, Page, Seen, Sight};
use values::Patch;

use crate::messages;
use crate::service::{Access, Listed, begun, paged};
use crate::validate;
use crate::{bindings, render};

impl Access {
    pub async fn create_namespace(
        &self,
        invocation: &mut Invocation,
        new: &messages::CreateNamespace,
    ) -> Result<Changed<messages::Namespace>, Error> {
        let decide = |_: &Sight<'_>| {
            let messages::Quotas {
                keys,
                versions_per_key,
                tokens,
                machines,
                policies,
                bindings,
                uses_per_second,
                changes_per_second,
            } = new.quotas.clone().unwrap_or_default();
            Ok(CreateNamespace {
                name: Namespace::new(&new.name)
                    .map_err(|why| Error::invalid_field("name", format!("`name` {why}")))?,
                labels: validate::labels(
                    BTreeMap::new(),
                    new.labels.iter().map(|(name, value)| (name, Some(value))),
                )?,
                quotas: Quotas {
                    keys,
                    versions_per_key,
                    tokens,
                    machines,
                    policies,
                    bindings,
                    uses_per_second,
                    changes_per_second,
                },
            })
        };
        self.changed_namespace(self.change(invocation, decide).await?)
    }

    pub async fn namespace(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Seen<messages::Namespace>, Error> {
        self.read(invocation, |sight| show(sight, named(sight)?)).await
    }

    /// Lists all namespaces if the caller has cluster-wide permission. Other callers see at most
    /// their own namespace and those in which they have a role.
    pub async fn namespaces(
        &self,
        invocation: &mut Invocation,
        page: &Page,
    ) -> Result<Listed<messages::Namespace>, Error> {
        let look = |sight: &Sight<'_>| {
            let after = page.after.as_deref();
            let found = if sight.may(Right::ListNamespaces, &Scope::Cluster)? {
                begun(sight)?;
                view::namespaces(sight, after, page.size + 1)?
            } else {
                let mut own = own_namespaces(sight)?;
                own.retain(|it| Some(it.name.as_str()) > after);
                own
            };
            let (mut found, next) = paged(found, page, |it| it.name.to_string());
            found.retain(|it| it.state != NamespaceState::Deleted);
            Ok((found.into_iter().map(|it| show(sight, it)).collect::<Result<_, _>>()?, next))
        };
        self.system.ensure_access_control(invocation.deadline).await?;
        self.requests.read_authenticated(invocation, look).await
    }

    pub async fn update_namespace(
        &self,
        invocation: &mut Invocation,
        patch: &messages::UpdateNamespace,
    ) -> Result<Changed<messages::Namespace>, Error> {
        let decide = |sight: &Sight<'_>| {
            let NamespaceRecord { name, labels, quotas, revision, .. } = named(sight)?;
            let labels = match &patch.labels {
                Patch::Keep => labels,
                Patch::Clear => BTreeMap::new(),
                Patch::Set(patch) => validate::labels(
                    labels,
                    patch.iter().map(|(name, value)| (name, value.as_ref())),
                )?,
            };
            let wanted = patched(quotas, &patch.quotas);
            // Changing quotas requires cluster-wide permission, so that a tenant cannot raise its
            // own limits.
            if wanted != quotas {
                sight.permit(Right::UpdateNamespace, &Scope::Cluster, sight.context())?;
            }
            let expected = sight.request().precondition.expected(Some(revision));
            Ok(UpdateNamespace { name, labels, quotas: wanted, expected })
        };
        self.changed_namespace(self.change_rules(invocation, decide).await?)
    }

    /// Freezes the request's namespace, or unfreezes it if `is_frozen` is false.
    pub async fn freeze_namespace(
        &self,
        invocation: &mut Invocation,
        is_frozen: bool,
    ) -> Result<Changed<messages::Namespace>, Error> {
        let name = invocation.namespace.clone();
        let decide =
            |sight: &Sight<'_>| Ok(FreezeNamespace { name, is_frozen, expected: expected(sight)? });
        self.changed_namespace(self.change_rules(invocation, decide).await?)
    }

    pub async fn delete_namespace(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Changed<()>, Error> {
        let name = invocation.namespace.clone();
        let decide = |sight: &Sight<'_>| Ok(DeleteNamespace { name, expected: expected(sight)? });
        self.change_rules(invocation, decide).await
    }

    fn changed_namespace(
        &self,
        done: Changed<NamespaceRecord>,
    ) -> Result<Changed<messages::Namespace>, Error> {
        done.try_map(|record| self.local.read(|view| show(view, record)))
    }
}

/// Returns the namespaces that the caller belongs to and may view. Denies the request if there are
/// none.
fn own_namespaces(sight: &Sight<'_>) -> Result<Vec<NamespaceRecord>, Error> {
    let bound = bindings::of_caller(sight, sight.caller())?;
    let home = sight.caller().details().map(|it| it.namespace.clone()).unwrap_or_default();
    let names: BTreeSet<_> =
        bound.iter().filter_map(|it| it.scope.namespace().cloned()).chain([home]).collect();
    let mut own = Vec::new();
    for name in names {
        let scope = Scope::Namespace(name.clone());
        if sight.may(Right::ShowNamespace, &scope)? || sight.may(Right::ListNamespaces, &scope)? {
            own.extend(view::namespace(sight, &name)?);
        }
    }
    if own.is_empty() {
        sight.permit(Right::ListNamespaces, &Scope::Cluster, sight.context())?;
    }
    Ok(own)
}

fn named(sight: &Sight<'_>) -> Result<NamespaceRecord, Error> {
    let namespace = &sight.request().namespace;
    view::namespace(sight, namespace)?.ok_or_else(|| {
        Error::not_found(EntityKind::Namespace, format!("the namespace {namespace}"))
    })
}

fn expected(sight: &Sight<'_>) -> Result<Option<Revision>, Error> {
    let revision = view::namespace(sight, &sight.request().namespace)?.map(|it| it.revision);
    Ok(sight.request().precondition.expected(revision))
}

fn patched(quotas: Quotas, patch: &Patch<messages::QuotasPatch>) -> Quotas {
    match patch {
        Patch::Keep => quotas,
        Patch::Clear => Quotas::default(),
        Patch::Set(patch) => Quotas {
            keys: patch.keys.over(quotas.keys),
            versions_per_key: patch.versions_per_key.over(quotas.versions_per_key),
            tokens: patch.tokens.over(quotas.tokens),
            machines: patch.machines.over(quotas.machines),
            policies: patch.policies.over(quotas.policies),
            bindings: patch.bindings.over(quotas.bindings),
            uses_per_second: patch.uses_per_second.over(quotas.uses_per_second),
            changes_per_second: patch.changes_per_second.over(quotas.changes_per_second),
        },
    }
}

fn show(records: &impl Records, record: NamespaceRecord) -> Result<messages::Namespace, Error> {
    let counts = view::counts(records, &Scope::Namespace(record.name.clone()))?;
    let counts = {
        let Counts { keys, tokens, machines, policies, bindings, .. } = counts;
        messages::NamespaceCounts { keys, tokens, machines, policies, bindings }
    };
    let Quotas {
        keys,
        versions_per_key,
        tokens,
        machines,
        policies,
        bindings,
        uses_per_second,
        changes_per_second,
    } = record.quotas;
    let is_frozen = record.state == NamespaceState::Frozen;
    Ok(messages::Namespace {
        name: record.name.into(),
        state: if is_frozen {
            values::NamespaceState::Frozen
        } else {
            values::NamespaceState::Active
        },
        labels: record
            .labels
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        quotas: messages::Quotas {
            keys,
            versions_per_key,
            tokens,
            machines,
            policies,
            bindings,
            uses_per_second,
            changes_per_second,
        },
        counts,
        created_at: render::time(record.created_at),
        revision: record.revision.0,
    })
}
