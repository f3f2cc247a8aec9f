//! Creates, lists and ends grants.

use std::collections::BTreeMap;

use model::{
    Grant, GrantConstraints, GrantParty, Grantor, Key, Principal, PutGrant, RevokeGrant,
    RoleHolder, view,
};
use model_types::limits::{GRANT_CHAIN_MAX, GRANT_NAME_MAX, GRANT_PAIRS_MAX, KEY_GRANTS_MAX};
use model_types::text::is_plain_line;
use model_types::{
    Action, GrantId, GrantOperation, KeyName, Network, Revision, Right, Scope, Time,
};
use pipeline::{
    AuthorizationContext, ChangeAccess, ChangeResponse, Context, EntityKind, Error, Page, ReadKeys,
    ReadResponse, RequestContext, paginate,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::policies::check_key_exists;
use crate::render;
use crate::service::{AccessService, ListPage};
use crate::validate;

/// Selects the grants that name a principal.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct GrantFilter {
    pub grantee: Option<String>,
    pub retiring: Option<String>,
}

impl AccessService {
    /// Creates a grant on the request's key, or returns the equal one that exists.
    pub async fn create_grant(
        &self,
        request: &mut RequestContext,
        new: &values::CreateGrant,
    ) -> Result<ChangeResponse<values::Grant>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let mut grant = parse(authz, new)?;
            let parent = new
                .parent
                .as_deref()
                .map(|id| GrantId::parse(id).ok_or_else(grant_not_found))
                .transpose()?;
            if parent.is_some() || !is_within_own_rights(authz, &grant) {
                let parent = find_parent(authz, &grant, parent)?;
                (grant.parent, grant.expires_at) =
                    (Some(parent.id), grant.expires_at.or(parent.expires_at));
            }
            Ok(grant)
        };
        let (permit, ReadResponse { value: grant, .. }) =
            self.requests.decide::<ChangeAccess, _>(request, read).await?;
        self.requests.commit(request, permit, PutGrant(grant.clone())).await?.try_map(|()| {
            let stored = self
                .local
                .read(|view| view::key_grant(view, &grant.namespace, &grant.key, grant.id))?;
            Ok(render_grant(stored.unwrap_or(grant)))
        })
    }

    pub async fn show_grant(
        &self,
        request: &mut RequestContext,
        id: GrantId,
    ) -> Result<ReadResponse<values::Grant>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = request_key(authz)?;
            let grant = view::key_grant(authz, &key.namespace, &key.name, id)?;
            grant
                .filter(|it| !it.has_expired(authz.now()))
                .map(render_grant)
                .ok_or_else(grant_not_found)
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    /// Lists the grants on the request's key.
    pub async fn list_grants(
        &self,
        request: &mut RequestContext,
        filter: &GrantFilter,
        page: &Page,
    ) -> Result<ListPage<values::Grant>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            list(authz, Some(&request_key(authz)?.name), filter, page)
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    /// Lists the grants in a namespace. Callers need no permission to list those that name themselves.
    pub async fn find_grants(
        &self,
        request: &mut RequestContext,
        filter: &GrantFilter,
        page: &Page,
    ) -> Result<ListPage<values::Grant>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let own = Some(authz.caller().principal.to_string());
            if filter.grantee != own && filter.retiring != own {
                let scope = Scope::Namespace(authz.request().namespace.clone());
                let right = authz.effective_right(Action::FindGrants, Right::ListKeys, &scope)?;
                authz.require(right, &scope, authz.policy_context())?;
                let (mut grants, next) = list(authz, None, filter, page)?;
                let may_list = |grant: &values::Grant| {
                    let scope = KeyName::new(&grant.key)
                        .map(|key| Scope::Key(authz.request().namespace.clone(), key));
                    scope.is_ok_and(|scope| {
                        authz.may_perform(Action::ListGrants, Right::ListGrants, &scope) == Ok(true)
                    })
                };
                grants.retain(may_list);
                return Ok((grants, next));
            }
            list(authz, None, filter, page)
        };
        self.requests.read_authenticated(request, read).await
    }

    pub async fn revoke_grant(
        &self,
        request: &mut RequestContext,
        id: GrantId,
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let key = request_key(authz)?;
            Ok(RevokeGrant { namespace: key.namespace.clone(), key: key.name.clone(), id })
        };
        self.change(request, decide).await
    }

    /// Retires a grant. The caller must be its grantor, its retiring principal, or its grantee if
    /// it includes `retire_grant`.
    pub async fn retire_grant(
        &self,
        request: &mut RequestContext,
        key: &KeyName,
        id: GrantId,
    ) -> Result<ChangeResponse<()>, Error> {
        let build = |authz: &AuthorizationContext<'_>| {
            let namespace = authz.request().namespace.clone();
            let caller = &authz.caller().principal;
            let may_retire = |it: Grant| {
                it.grantor.principal == *caller
                    || it.retiring.as_ref() == Some(caller)
                    || (it.grantee == *caller && it.includes(GrantOperation::RetireGrant))
            };
            // Propose the change even if the grant is missing, so that the state machine can
            // recognize a retry.
            if !view::key_grant(authz, &namespace, key, id)?.is_none_or(may_retire) {
                return Err(Error::Forbidden);
            }
            Ok(RevokeGrant { namespace, key: key.clone(), id })
        };
        self.requests.commit_self_service(request, build).await
    }
}

fn request_key<'a>(authz: &'a AuthorizationContext<'_>) -> Result<&'a Key, Error> {
    check_key_exists(authz)?;
    authz
        .resource()
        .key
        .as_deref()
        .ok_or_else(|| Error::Internal("the request names no key".into()))
}

fn grant_not_found() -> Error {
    Error::not_found(EntityKind::Grant, "the grant with this id".to_owned())
}

fn list(
    authz: &AuthorizationContext<'_>,
    key: Option<&KeyName>,
    filter: &GrantFilter,
    page: &Page,
) -> Result<(Vec<values::Grant>, Option<String>), Error> {
    let parse = |field, text: &Option<String>| {
        text.as_deref().map(|it| validate::principal(authz, field, it)).transpose()
    };
    let grantee = parse("grantee", &filter.grantee)?;
    let retiring = parse("retiring", &filter.retiring)?;
    let party = grantee
        .as_ref()
        .map(|it| (GrantParty::Grantee, it))
        .or(retiring.as_ref().map(|it| (GrantParty::Retiring, it)));
    let id =
        |after: &str| GrantId::parse(if key.is_some() { after } else { after.split_once('\0')?.1 });
    if page.after.as_deref().is_some_and(|it| id(it).is_none()) {
        return Err(validate::page_token());
    }
    let found = view::key_grants(
        authz,
        (&authz.request().namespace, key),
        party,
        page.after.as_deref(),
        page.size + 1,
    )?;
    let (mut found, next) =
        paginate(found, page, |it| if key.is_some() { it.id.to_string() } else { it.sort_key() });
    found.retain(|it| {
        !it.has_expired(authz.now()) && (retiring.is_none() || it.retiring == retiring)
    });
    let with_status = |grant| {
        let status = Some(crate::credentials::status::of_grant(authz, &grant)?);
        Ok(values::Grant { status, ..render_grant(grant) })
    };
    Ok((found.into_iter().map(with_status).collect::<Result<_, Error>>()?, next))
}

fn parse(authz: &AuthorizationContext<'_>, new: &values::CreateGrant) -> Result<Grant, Error> {
    let key = request_key(authz)?;
    let caller = authz.caller();
    let principal = |field, text: &str| {
        let principal = validate::principal(authz, field, text)?;
        validate::check_grantee(authz, field, &RoleHolder::Principal(principal.clone()))
            .map(|()| principal)
    };
    if new.operations.is_empty() {
        return Err(Error::invalid_field("operations", "`operations` must not be empty"));
    }
    if new
        .name
        .as_ref()
        .is_some_and(|it| it.is_empty() || it.len() > GRANT_NAME_MAX || !is_plain_line(it))
    {
        return Err(Error::invalid_field(
            "name",
            format!("`name` must be 1 to {GRANT_NAME_MAX} bytes of visible text"),
        ));
    }
    let not_before = new.not_before.map(|it| Time(it.0));
    let expires_at = new.expires_at.map(|it| Time(it.0));
    if expires_at.is_some_and(|at| at <= not_before.unwrap_or_default().max(authz.now())) {
        let start =
            if not_before > Some(authz.now()) { "after `not_before`" } else { "in the future" };
        return Err(Error::invalid_field("expires_at", format!("`expires_at` must be {start}")));
    }
    let groups = caller.stored_groups();
    let mut grant = Grant {
        revision: Revision::default(),
        id: GrantId([0; 32]),
        namespace: key.namespace.clone(),
        key: key.name.clone(),
        key_id: key.id,
        name: new.name.clone(),
        grantee: principal("grantee", &new.grantee)?,
        retiring: new.retiring.as_deref().map(|it| principal("retiring", it)).transpose()?,
        grantor: Grantor {
            principal: caller.principal.clone(),
            groups,
            method: caller.subject.method(),
            mfa: caller.subject.mfa(),
        },
        parent: None,
        operations: new.operations.iter().copied().collect(),
        constraints: new
            .constraints
            .as_ref()
            .map(parse_constraints)
            .transpose()?
            .unwrap_or_default(),
        not_before,
        expires_at,
        created_at: authz.now(),
    };
    grant.id = match id_from_release_0_5(authz, &grant, new)? {
        Some(id) => id,
        None => derive_id(&grant, authz.request())?,
    };
    Ok(grant)
}

/// Release 0.5 kept the host bits of a network such as `10.1.2.3/8`, and so derived another id from the
/// same request. Returns that id if the key has such a grant.
fn id_from_release_0_5(
    authz: &AuthorizationContext<'_>,
    grant: &Grant,
    new: &values::CreateGrant,
) -> Result<Option<GrantId>, Error> {
    let texts = new.constraints.iter().flat_map(|constraints| &constraints.source);
    let source: Vec<_> =
        texts.filter_map(|text| Network::parse_with_host_bits(text).ok()).collect();
    if source == grant.constraints.source {
        return Ok(None);
    }
    let mut earlier = grant.clone();
    earlier.constraints.source = source;
    let id = derive_id(&earlier, authz.request())?;
    Ok(view::key_grant(authz, &grant.namespace, &grant.key, id)?.map(|stored| stored.id))
}

fn parse_constraints(it: &values::GrantConstraints) -> Result<GrantConstraints, Error> {
    if it
        .aad_pairs_equal
        .iter()
        .chain(&it.aad_pairs_include)
        .any(|pairs| pairs.len() > GRANT_PAIRS_MAX)
    {
        return Err(Error::invalid_field(
            "constraints",
            format!("a constraint must have at most {GRANT_PAIRS_MAX} pairs"),
        ));
    }
    let invalid =
        || Error::invalid_field("constraints", "`aad_sha256` must be 64 hexadecimal digits");
    let parse = |text: &String| {
        hex::decode(text).ok().and_then(|it| it.try_into().ok()).ok_or_else(invalid)
    };
    Ok(GrantConstraints {
        aad_equal: it.aad_pairs_equal.clone(),
        aad_include: it.aad_pairs_include.clone(),
        aad_sha256: it.aad_sha256.as_ref().map(parse).transpose()?,
        source: validate::sources(&it.source)?,
        is_sealed_only: it.sealed_only,
    })
}

/// Equal grants with a name get the same id. So does a retry of the request for an unnamed one.
fn derive_id(grant: &Grant, request: &RequestContext) -> Result<GrantId, Error> {
    let retry_key = || {
        request.idempotency.as_ref().map_or(request.operation.to_string(), |it| {
            format!("{} {}", grant.grantor.principal, it.key)
        })
    };
    let identity = (
        grant.key_id,
        &grant.name,
        grant.name.is_none().then(retry_key),
        &grant.grantee,
        &grant.operations,
        &grant.constraints,
    );
    Ok(GrantId(digest(&[
        &serde_json::to_vec(&identity).map_err(|error| Error::Internal(error.to_string()))?
    ])))
}

pub(crate) fn digest(parts: &[&[u8]]) -> [u8; 32] {
    parts.iter().fold(Sha256::new(), Digest::chain_update).finalize().into()
}

/// Whether roles and policies let the caller make the grant, and perform its operations within its constraints.
fn is_within_own_rights(
    authz: &AuthorizationContext<'_>,
    Grant { constraints, operations, .. }: &Grant,
) -> bool {
    let members: BTreeMap<_, _> =
        constraints.aad_equal.iter().chain(&constraints.aad_include).flatten().collect();
    let aad = serde_json::to_vec(&members).ok().filter(|_| !members.is_empty()).unwrap_or_default();
    let version = authz.resource().key.as_ref().map_or(0, |key| key.primary.0);
    operations.iter().chain([&GrantOperation::CreateGrant]).all(|operation| {
        let is_sealed = constraints.is_sealed_only || operation.unrestricted() != *operation;
        let context = Context { aad: &aad, version, is_sealed, ..authz.policy_context() };
        operation.right().is_none_or(|right| authz.is_allowed_without_grants(right, context))
    })
}

/// Finds a grant to the caller that covers `grant`, and whose chain is below the maximum length.
fn find_parent(
    authz: &AuthorizationContext<'_>,
    grant: &Grant,
    named: Option<GrantId>,
) -> Result<Grant, Error> {
    let place = (&grant.namespace, Some(&grant.key));
    let party = (GrantParty::Grantee, &grant.grantor.principal);
    let mut reason =
        "the grant exceeds your own permissions on the key, and those that grants give you"
            .to_owned();
    for parent in view::key_grants(authz, place, Some(party), None, KEY_GRANTS_MAX)? {
        if named.is_some_and(|id| id != parent.id)
            || parent.has_expired(authz.now())
            || !grant.is_within(&parent)
        {
            continue;
        }
        // Reading each link makes the commit fail if one of them is revoked in the meantime.
        let mut next = Some(parent.id);
        let mut length = 1;
        while let Some(id) = next {
            (next, length) = (
                view::key_grant(authz, &grant.namespace, &grant.key, id)?.and_then(|it| it.parent),
                length + 1,
            );
        }
        if length <= GRANT_CHAIN_MAX {
            return Ok(parent);
        }
        reason = format!("a chain may have at most {GRANT_CHAIN_MAX} grants");
    }
    Err(Error::AboveCeiling(reason))
}

fn render_grant(grant: Grant) -> values::Grant {
    let limits = Some(grant.constraints).filter(|it| *it != GrantConstraints::default());
    values::Grant {
        id: grant.id.to_string(),
        key: grant.key.to_string(),
        key_id: grant.key_id.to_string(),
        grantee: grant.grantee.to_string(),
        grantor: grant.grantor.principal.to_string(),
        operations: grant.operations.into_iter().map(Into::into).collect(),
        constraints: limits.map(|it| values::GrantConstraints {
            aad_pairs_equal: it.aad_equal,
            aad_pairs_include: it.aad_include,
            aad_sha256: it.aad_sha256.map(hex::encode),
            source: it.source.iter().map(ToString::to_string).collect(),
            sealed_only: it.is_sealed_only,
        }),
        not_before: grant.not_before.map(render::time),
        expires_at: grant.expires_at.map(render::time),
        retiring: grant.retiring.as_ref().map(Principal::to_string),
        name: grant.name,
        parent: grant.parent.map(|it| it.to_string()),
        created_at: render::time(grant.created_at),
        status: None,
    }
}
