//! Namespaces: made, changed, frozen and deleted.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Counts, CreateNamespace, DeleteNamespace, FreezeNamespace, NamespaceRecord, NamespaceState,
    Quotas, Records, UpdateNamespace, view,
};
use model_types::{Namespace, Revision, Right, Scope};
use pipeline::{Changed, Error, Invocation, Page, Seen, Sight};
use wire::Patch;

use crate::given::{self, invalid};
use crate::service::{Access, Listed, begun, paged};
use crate::{bindings, shown};

impl Access {
    pub async fn create_namespace(
        &self,
        invocation: &Invocation,
        new: &wire::CreateNamespace,
    ) -> Result<Changed<wire::Namespace>, Error> {
        let decide = |_: &Sight<'_>| {
            let wire::Quotas {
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
                name: Namespace::new(&new.name).map_err(|why| invalid(format!("`name` {why}")))?,
                labels: given::labels(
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

    pub async fn namespace(&self, invocation: &Invocation) -> Result<Seen<wire::Namespace>, Error> {
        self.read(invocation, |sight| show(sight, named(sight, invocation)?)).await
    }

    /// All for those who may list them at the cluster; for others those that their bindings lead to, and `default`.
    pub async fn namespaces(
        &self,
        invocation: &Invocation,
        page: &Page,
    ) -> Result<Listed<wire::Namespace>, Error> {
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
        self.lane.begin_access(invocation.deadline).await?;
        self.lane.look_as_known(invocation, look).await
    }

    pub async fn update_namespace(
        &self,
        invocation: &Invocation,
        patch: &wire::UpdateNamespace,
    ) -> Result<Changed<wire::Namespace>, Error> {
        let decide = |sight: &Sight<'_>| {
            let NamespaceRecord { name, labels, quotas, revision, .. } = named(sight, invocation)?;
            let labels = match &patch.labels {
                Patch::Keep => labels,
                Patch::Clear => BTreeMap::new(),
                Patch::Set(patch) => {
                    given::labels(labels, patch.iter().map(|(name, value)| (name, value.as_ref())))?
                }
            };
            let wanted = patched(quotas, &patch.quotas);
            // They bound the tenant, so they are not his to change.
            if wanted != quotas {
                sight.permit(Right::UpdateNamespace, &Scope::Cluster, sight.context())?;
            }
            let expected = invocation.precondition.expected(Some(revision));
            Ok(UpdateNamespace { name, labels, quotas: wanted, expected })
        };
        self.changed_namespace(self.change_rules(invocation, decide).await?)
    }

    /// Or thaws it.
    pub async fn freeze_namespace(
        &self,
        invocation: &Invocation,
        is_frozen: bool,
    ) -> Result<Changed<wire::Namespace>, Error> {
        let name = invocation.namespace.clone();
        let decide = |sight: &Sight<'_>| {
            Ok(FreezeNamespace { name, is_frozen, expected: expected(sight, invocation)? })
        };
        self.changed_namespace(self.change_rules(invocation, decide).await?)
    }

    pub async fn delete_namespace(&self, invocation: &Invocation) -> Result<Changed<()>, Error> {
        let name = invocation.namespace.clone();
        let decide = |sight: &Sight<'_>| {
            Ok(DeleteNamespace { name, expected: expected(sight, invocation)? })
        };
        self.change_rules(invocation, decide).await
    }

    fn changed_namespace(
        &self,
        done: Changed<NamespaceRecord>,
    ) -> Result<Changed<wire::Namespace>, Error> {
        done.try_map(|record| self.lane.replica().read(|view| show(view, record)))
    }
}

/// Refuses a caller who may see none.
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

fn named(
    sight: &Sight<'_>,
    Invocation { namespace, .. }: &Invocation,
) -> Result<NamespaceRecord, Error> {
    view::namespace(sight, namespace)?
        .ok_or_else(|| Error::NotFound(format!("the namespace {namespace}")))
}

fn expected(sight: &Sight<'_>, invocation: &Invocation) -> Result<Option<Revision>, Error> {
    let revision = view::namespace(sight, &invocation.namespace)?.map(|it| it.revision);
    Ok(invocation.precondition.expected(revision))
}

fn patched(quotas: Quotas, patch: &Patch<wire::QuotasPatch>) -> Quotas {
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

fn show(records: &impl Records, record: NamespaceRecord) -> Result<wire::Namespace, Error> {
    let counts = view::counts(records, &Scope::Namespace(record.name.clone()))?;
    let counts = {
        let Counts { keys, tokens, machines, policies, bindings, .. } = counts;
        wire::NamespaceCounts { keys, tokens, machines, policies, bindings }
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
    Ok(wire::Namespace {
        name: record.name.into(),
        state: if is_frozen { wire::NamespaceState::Frozen } else { wire::NamespaceState::Active },
        labels: record
            .labels
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        quotas: wire::Quotas {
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
        created_at: shown::time(record.created_at),
        revision: record.revision.0,
    })
}
