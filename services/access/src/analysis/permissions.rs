//! Tells a caller what they may do, and what the principals that they see are called.

use std::collections::BTreeMap;

use model::{Principal, view};
use model_types::limits::PAGE_SIZE_MAX;
use model_types::{KeyName, Namespace, Right, Scope};
use pipeline::{
    AuthenticatedOnly, AuthorizationContext, Error, ReadResponse, RequestContext, RequestTarget,
};

use crate::messages;
use crate::service::AccessService;

/// A caller with one of these permissions in a namespace has something to see there.
const READ_RIGHTS: [Right; 4] =
    [Right::ListKeys, Right::ListTokens, Right::ListBindings, Right::ReadAudit];

impl AccessService {
    /// Lists the caller's permissions in the cluster, in the request's namespace and on `key`.
    pub async fn permissions(
        &self,
        request: &mut RequestContext,
        key: Option<&KeyName>,
    ) -> Result<ReadResponse<messages::Permissions>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let (namespace, principal) = (&authz.request().namespace, &authz.caller().principal);
            let allowed = |target: RequestTarget, scope: Scope| {
                let rights = Right::ALL
                    .iter()
                    .copied()
                    .filter(|right| target.scope(*right, namespace) == scope);
                Ok::<_, Error>(names(&authz.allowed_rights(&scope, rights)?))
            };
            let on_key = key.map(|name| {
                allowed(
                    RequestTarget::Key(name.clone()),
                    Scope::Key(namespace.clone(), name.clone()),
                )
            });
            let namespaces =
                authz.namespaces_with(&[&READ_RIGHTS[..], &[Right::CreateKey]].concat())?;
            Ok(messages::Permissions {
                principal: principal.to_string(),
                name: name_of(authz, principal)?.map(|(_, name)| name),
                cluster: allowed(RequestTarget::Cluster, Scope::Cluster)?,
                namespace: allowed(RequestTarget::Namespace, Scope::Namespace(namespace.clone()))?,
                key: on_key.transpose()?.unwrap_or_default(),
                namespaces: namespaces
                    .into_iter()
                    .map(|(name, rights)| (name.to_string(), names(&rights)))
                    .collect(),
            })
        };
        self.requests.read::<AuthenticatedOnly, _>(request, read).await
    }

    /// Returns the namespaces and names of those tokens and machines that exist in a namespace that the caller may
    /// read.
    pub async fn principal_names(
        &self,
        request: &mut RequestContext,
        principals: &[String],
    ) -> Result<ReadResponse<BTreeMap<String, (Namespace, String)>>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            if principals.len() > PAGE_SIZE_MAX as usize {
                return Err(Error::invalid_field(
                    "principals",
                    format!("`principals` must have at most {PAGE_SIZE_MAX} items"),
                ));
            }
            let mut names = BTreeMap::new();
            for principal in principals.iter().filter_map(|text| Principal::parse(text)) {
                if let Some((namespace, name)) = name_of(authz, &principal)?
                    && !authz
                        .allowed_rights(&Scope::Namespace(namespace.clone()), READ_RIGHTS)?
                        .is_empty()
                {
                    names.insert(principal.to_string(), (namespace, name));
                }
            }
            Ok(names)
        };
        self.requests.read::<AuthenticatedOnly, _>(request, read).await
    }
}

fn names(rights: &[Right]) -> Vec<String> {
    rights.iter().map(Right::to_string).collect()
}

fn name_of(
    authz: &AuthorizationContext<'_>,
    principal: &Principal,
) -> Result<Option<(Namespace, String)>, Error> {
    Ok(match principal {
        Principal::Token(id) => view::token_details(authz, *id)?
            .zip(view::token(authz, *id)?)
            .map(|(details, token)| (details.namespace, token.name)),
        Principal::Machine(id) => {
            view::machine(authz, *id)?.map(|it| (it.namespace, it.name.to_string()))
        }
        Principal::User(..)
        | Principal::Service(..)
        | Principal::Cluster
        | Principal::Unrecognized(_) => None,
    })
}
