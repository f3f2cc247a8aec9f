//! Creates, lists, updates, freezes and deletes namespaces.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    CreateNamespace, DeleteNamespace, FreezeNamespace, NamespaceRecord, NamespaceState, Quotas,
    Records, ResourceCounts, UpdateNamespace, view,
};
use model_types::{Namespace, Revision, Right, Scope};
use pipeline::{
    AuthorizationContext, ChangeResponse, EntityKind, Error, Page, ReadResponse, RequestContext,
    paginate,
};
use values::Patch;

use crate::messages;
use crate::service::{AccessService, ListPage};
use crate::validate;
use crate::{bindings, render};

impl AccessService {
    pub async fn create_namespace(
        &self,
        request: &mut RequestContext,
        new: &messages::CreateNamespace,
    ) -> Result<ChangeResponse<messages::Namespace>, Error> {
        let decide = |_: &AuthorizationContext<'_>| {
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
                    .map_err(|error| Error::invalid_field("name", format!("`name` {error}")))?,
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
        self.render_changed_namespace(self.change(request, decide).await?)
    }

    pub async fn show_namespace(
        &self,
        request: &mut RequestContext,
    ) -> Result<ReadResponse<messages::Namespace>, Error> {
        self.read(request, |authz| render_namespace(self, authz, find_namespace(authz)?)).await
    }

    /// Lists all namespaces if the caller has cluster-wide permission. Other callers see at most
    /// their own namespace and those in which they have a role.
    pub async fn list_namespaces(
        &self,
        request: &mut RequestContext,
        page: &Page,
    ) -> Result<ListPage<messages::Namespace>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let after = page.after.as_deref();
            let namespaces = if authz.is_allowed(Right::ListNamespaces, &Scope::Cluster)? {
                view::namespaces(authz, after, page.size + 1)?
            } else {
                let mut own = own_namespaces(authz)?;
                own.retain(|it| Some(it.name.as_str()) > after);
                own
            };
            let (mut namespaces, next) = paginate(namespaces, page, |it| it.name.to_string());
            namespaces.retain(|it| it.state != NamespaceState::Deleted);
            Ok((
                namespaces
                    .into_iter()
                    .map(|it| render_namespace(self, authz, it))
                    .collect::<Result<_, _>>()?,
                next,
            ))
        };
        self.requests.read_authenticated(request, read).await
    }

    pub async fn update_namespace(
        &self,
        request: &mut RequestContext,
        patch: &messages::UpdateNamespace,
    ) -> Result<ChangeResponse<messages::Namespace>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let NamespaceRecord { name, labels, quotas, revision, .. } = find_namespace(authz)?;
            let labels = match &patch.labels {
                Patch::Keep => labels,
                Patch::Clear => BTreeMap::new(),
                Patch::Set(patch) => validate::labels(
                    labels,
                    patch.iter().map(|(name, value)| (name, value.as_ref())),
                )?,
            };
            let new_quotas = patch_quotas(quotas, &patch.quotas);
            // Changing quotas requires cluster-wide permission, so that a tenant cannot raise its
            // own limits.
            if new_quotas != quotas {
                authz.require(Right::UpdateNamespace, &Scope::Cluster, authz.policy_context())?;
            }
            let expected = authz.request().precondition.expected(Some(revision));
            Ok(UpdateNamespace { name, labels, quotas: new_quotas, expected })
        };
        self.render_changed_namespace(self.change_rules(request, decide).await?)
    }

    /// Freezes the request's namespace, or unfreezes it if `is_frozen` is false.
    pub async fn freeze_namespace(
        &self,
        request: &mut RequestContext,
        is_frozen: bool,
    ) -> Result<ChangeResponse<messages::Namespace>, Error> {
        let name = request.namespace.clone();
        let decide = |authz: &AuthorizationContext<'_>| {
            Ok(FreezeNamespace { name, is_frozen, expected: expected_revision(authz)? })
        };
        self.render_changed_namespace(self.change_rules(request, decide).await?)
    }

    pub async fn delete_namespace(
        &self,
        request: &mut RequestContext,
    ) -> Result<ChangeResponse<()>, Error> {
        let name = request.namespace.clone();
        let decide = |authz: &AuthorizationContext<'_>| {
            Ok(DeleteNamespace { name, expected: expected_revision(authz)? })
        };
        self.change_rules(request, decide).await
    }

    fn render_changed_namespace(
        &self,
        result: ChangeResponse<NamespaceRecord>,
    ) -> Result<ChangeResponse<messages::Namespace>, Error> {
        result.try_map(|record| self.local.read(|view| render_namespace(self, view, record)))
    }
}

/// Returns the namespaces that the caller belongs to and may view. Denies the request if there are
/// none.
fn own_namespaces(authz: &AuthorizationContext<'_>) -> Result<Vec<NamespaceRecord>, Error> {
    let role_bindings = bindings::caller_bindings(authz, authz.caller())?;
    let token_namespace = authz.caller().details().map_or_default(|it| it.namespace.clone());
    let names: BTreeSet<_> = role_bindings
        .iter()
        .filter_map(|it| it.scope.namespace().cloned())
        .chain([token_namespace])
        .collect();
    let mut own = Vec::new();
    for name in names {
        let scope = Scope::Namespace(name.clone());
        if authz.is_allowed(Right::ShowNamespace, &scope)?
            || authz.is_allowed(Right::ListNamespaces, &scope)?
        {
            own.extend(view::namespace(authz, &name)?);
        }
    }
    if own.is_empty() {
        authz.require(Right::ListNamespaces, &Scope::Cluster, authz.policy_context())?;
    }
    Ok(own)
}

fn find_namespace(authz: &AuthorizationContext<'_>) -> Result<NamespaceRecord, Error> {
    let namespace = &authz.request().namespace;
    view::namespace(authz, namespace)?.ok_or_else(|| {
        Error::not_found(EntityKind::Namespace, format!("the namespace {namespace}"))
    })
}

fn expected_revision(authz: &AuthorizationContext<'_>) -> Result<Option<Revision>, Error> {
    let revision = view::namespace(authz, &authz.request().namespace)?.map(|it| it.revision);
    Ok(authz.request().precondition.expected(revision))
}

fn patch_quotas(quotas: Quotas, patch: &Patch<messages::QuotasPatch>) -> Quotas {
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

fn render_namespace(
    service: &AccessService,
    records: &dyn Records,
    record: NamespaceRecord,
) -> Result<messages::Namespace, Error> {
    let counts = view::counts(records, &Scope::Namespace(record.name.clone()))?;
    let counts = {
        let ResourceCounts { keys, tokens, machines, policies, bindings, .. } = counts;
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
        aws_account_id: Some(service.aws_account(&record.name).to_string()),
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
