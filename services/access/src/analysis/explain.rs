//! Explains why a request would be allowed or denied, using the same policy evaluation as a real
//! request.

use std::sync::Arc;

use model::{Principal, RoleHolder, view};
use model_types::limits::GROUPS_MAX;
use model_types::{Action, Algorithm, KeyName, Purpose, Right, Scope, ScopeLevel, Time};
use pipeline::{
    AuthorizationContext, Caller, Context, Error, ProtectedResource, ReadResponse, RequestContext,
    RequestTarget,
};
use policy::{AttributeSet, Effect, Policy, PolicyMatch};

use crate::messages::{self, CallContext, Reason};
use crate::policies::check_key_exists;
use crate::service::AccessService;
use crate::validate;
use crate::{bindings, render};

/// A hypothetical request whose authorization is evaluated without performing it.
pub(crate) struct HypotheticalRequest<'a> {
    pub(crate) right: Right,
    pub(crate) resource: ProtectedResource,
    pub(crate) context: Context<'a>,
    /// The request attributes, such as MFA status, for which the caller supplied a value. Policy
    /// conditions read these attributes.
    pub(crate) supplied_attributes: AttributeSet,
    /// Whether the caller may also read cluster-wide policies.
    can_read_cluster_policies: bool,
}

impl AccessService {
    /// Evaluates a hypothetical request, and returns the decision with its reasons.
    pub async fn explain(
        &self,
        request: &mut RequestContext,
        params: &messages::Explain,
    ) -> Result<ReadResponse<messages::Explanation>, Error> {
        self.flush_observed_groups(request).await;
        let context = params.context.clone().unwrap_or_default();
        let read = |authz: &AuthorizationContext<'_>| {
            let call = HypotheticalRequest::new(authz, &params.action, &context)?;
            explain(authz, &call, &resolve_caller(authz, params, &context)?)
        };
        self.read(request, read).await
    }

    /// On the leader, commits the group memberships seen in recently presented credentials, so that
    /// access analysis uses each caller's latest groups.
    pub(crate) async fn flush_observed_groups(&self, request: &RequestContext) {
        if !request.stale && self.local.is_leader() {
            drop(self.record_groups().await);
        }
    }
}

impl<'a> HypotheticalRequest<'a> {
    pub(crate) fn new(
        authz: &AuthorizationContext<'_>,
        action: &str,
        input: &'a CallContext,
    ) -> Result<Self, Error> {
        let right = action.parse().ok().or_else(|| action.parse().ok().and_then(Action::right));
        let right: Right = right.ok_or_else(|| {
            Error::invalid_field(
                "action",
                "`action` must be an action listed in /v1/policies/schema, and not an action \
                 group",
            )
        })?;
        check_key_exists(authz)?;
        let target = match authz.request().attributes.key() {
            // No key was specified, so use a placeholder key that has no labels or policies.
            None if right.levels() == [ScopeLevel::Key] => {
                RequestTarget::Key(KeyName::placeholder())
            }
            None | Some(_) => authz.request().attributes.place.clone(),
        };
        let scope = target.scope(right, &authz.request().namespace);
        let required_right = authz.request().action.right().ok_or(Error::Forbidden)?;
        if scope == Scope::Cluster {
            authz.require(required_right, &scope, authz.policy_context())?;
        }
        let source = input.source.as_deref().map(str::parse).transpose();
        let algorithm = input.algorithm.unwrap_or(Algorithm::Aes256Gcm);
        let context = Context {
            source: source.map_err(|_| {
                Error::invalid_field("context.source", "`context.source` must be an IP address")
            })?,
            now: input.now.map_or(authz.now(), |now| Time(now.0)),
            is_forwarded: input.forwarded.unwrap_or(false),
            aad: input.aad.as_deref().unwrap_or_default().as_bytes(),
            version: input
                .version
                .or(authz.resource().key.as_ref().map(|key| key.primary.0))
                .unwrap_or(0),
            is_sealed: input.sealed.unwrap_or(false),
            new_key: Some((
                algorithm,
                input.purpose.unwrap_or(Purpose::EncryptDecrypt),
                input.export.unwrap_or_default(),
            )),
            granted_roles: input.roles.iter().flatten().copied().collect(),
            aws_action: None,
            aws_caller: None,
        };
        let can_read_cluster_policies = authz.is_allowed(required_right, &Scope::Cluster)?;
        Ok(Self {
            right,
            resource: authz.load_resource(&scope)?,
            context,
            supplied_attributes: supplied_attributes(input),
            can_read_cluster_policies,
        })
    }

    /// Whether roles and policies attached to `scope` can permit the request. For most actions, a
    /// key marked `policy_only` honours only its own policies, not grants on its namespace or the
    /// cluster.
    pub(crate) fn accepts_grants_from(&self, scope: &Scope) -> bool {
        scope.level() == ScopeLevel::Key
            || !self.resource.is_policy_only()
            || self.right.is_exempt_from_policy_only()
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.resource.is_frozen() && !self.right.is_allowed_when_frozen()
    }

    pub(crate) fn visible_text(&self, policy: &Policy) -> Option<String> {
        (self.can_read_cluster_policies || *policy.scope() != Scope::Cluster)
            .then(|| policy.text().to_owned())
    }

    fn reason(&self, PolicyMatch { policy, effect, erred }: &PolicyMatch) -> Reason {
        Reason {
            id: policy.id().to_string(),
            scope: policy.scope().to_string(),
            effect: if *effect == Effect::Permit { "permit" } else { "forbid" }.into(),
            role: None,
            text: self.visible_text(policy),
            erred: *erred,
        }
    }
}

fn supplied_attributes(input: &CallContext) -> AttributeSet {
    let all = [
        (AttributeSet::METHOD, input.method.is_some()),
        (AttributeSet::MFA, input.mfa.is_some()),
        (AttributeSet::SOURCE, input.source.is_some()),
        (AttributeSet::NOW, input.now.is_some()),
        (AttributeSet::FORWARDED, input.forwarded.is_some()),
        (AttributeSet::AAD, input.aad.is_some()),
        (AttributeSet::VERSION, input.version.is_some()),
        (AttributeSet::SEALED, input.sealed.is_some()),
        (AttributeSet::ALGORITHM, input.algorithm.is_some()),
        (AttributeSet::PURPOSE, input.purpose.is_some()),
        (AttributeSet::EXPORT, input.export.is_some()),
        (AttributeSet::ROLES, input.roles.is_some()),
    ];
    all.into_iter()
        .filter(|(_, is_given)| *is_given)
        .fold(AttributeSet::default(), |all, (one, _)| all | one)
}

fn resolve_caller(
    authz: &AuthorizationContext<'_>,
    params: &messages::Explain,
    context: &CallContext,
) -> Result<Arc<Caller>, Error> {
    let requester = authz.caller();
    if params.principal.is_none()
        && params.groups.is_none()
        && (context.method, context.mfa) == (None, None)
    {
        return Ok(Arc::clone(requester));
    }
    let principal =
        params.principal.as_deref().map(|text| validate::principal(authz, "principal", text));
    let principal = principal.transpose()?.unwrap_or_else(|| requester.principal.clone());
    let groups = match &params.groups {
        Some(input) if input.len() > GROUPS_MAX => {
            return Err(Error::invalid_field(
                "groups",
                format!("`groups` must have at most {GROUPS_MAX} entries"),
            ));
        }
        Some(input) => {
            input.iter().map(|text| group(&principal, text)).collect::<Result<_, _>>()?
        }
        None => last_groups(authz, &principal)?,
    };
    let caller =
        authz.simulate_caller(&principal, &groups, context.method, context.mfa.unwrap_or(false))?;
    caller.map(Arc::new).ok_or_else(|| {
        Error::invalid_field(
            "principal",
            "`principal` cannot authenticate: it or its issuer does not exist, has expired or is \
             revoked",
        )
    })
}

pub(crate) fn last_groups(
    authz: &AuthorizationContext<'_>,
    principal: &Principal,
) -> Result<Vec<String>, Error> {
    Ok(view::group_observation(authz, principal)?
        .map(|observation| observation.groups)
        .unwrap_or_default())
}

fn group(principal: &Principal, text: &str) -> Result<String, Error> {
    match RoleHolder::parse(text).or_else(|| RoleHolder::parse(&format!("group:{text}"))) {
        Some(RoleHolder::Group(issuer, name)) if Some(&issuer) == principal.issuer() => Ok(name),
        Some(_) | None => Err(Error::invalid_field(
            "groups",
            "each entry of `groups` must be group:<issuer>/<name>, with the principal's own \
             issuer",
        )),
    }
}

fn explain(
    authz: &AuthorizationContext<'_>,
    call: &HypotheticalRequest<'_>,
    caller: &Arc<Caller>,
) -> Result<messages::Explanation, Error> {
    let decide =
        |caller| policy::decide(&call.resource.policy_query(caller, call.right, call.context));
    let verdict = decide(caller);
    let forbids: Vec<_> = verdict.forbids().map(|it| call.reason(it)).collect();
    let mut by = forbids.clone();
    if verdict.is_allowed {
        let mut role_bindings = bindings::caller_bindings(authz, caller)?;
        role_bindings.retain(|it| {
            call.resource.ownership(caller).grants(it.role, call.right)
                && it.scope.contains(&call.resource.scope)
                && call.accepts_grants_from(&it.scope)
        });
        by.extend(role_bindings.iter().map(|it| Reason {
            id: it.id.to_string(),
            scope: it.scope.to_string(),
            effect: "permit".into(),
            role: Some(it.role.to_string()),
            text: None,
            erred: false,
        }));
        by.extend(verdict.permits().map(|it| call.reason(it)));
    }
    let grant = if verdict.is_allowed {
        None
    } else {
        authz.find_grant(&call.resource, (caller, &verdict), call.right, call.context)?.0
    };
    let is_allowed = verdict.is_allowed || grant.is_some();
    let note = if !is_allowed && verdict.is_outside_key_policy() {
        Some("the key's AWS policy does not allow this")
    } else if !is_allowed {
        (by.is_empty() && !call.accepts_grants_from(&Scope::Cluster))
            .then_some("the key is policy_only")
    } else if !caller.with_ancestors().skip(1).all(|parent| decide(parent).is_allowed) {
        Some("the parent token is not allowed to do this")
    } else {
        call.is_frozen().then_some("the namespace is frozen")
    };
    // The response lists the attributes that policies read but the caller did not supply. Leave out
    // those with a known value: the time defaults to now, and an API token always has the same
    // authentication method and no MFA.
    let is_certain = caller.principal.issuer().is_none() || Arc::ptr_eq(caller, authz.caller());
    let known = call.supplied_attributes | AttributeSet::NOW | AttributeSet::METHOD;
    let known = if is_certain { known | AttributeSet::MFA } else { known };
    Ok(messages::Explanation {
        decision: render::decision(is_allowed && note.is_none()),
        by,
        forbids,
        grants: grant.iter().map(ToString::to_string).collect(),
        missing_context: verdict.mentions.without(known).names().map(str::to_owned).collect(),
        note: note.map(str::to_owned),
    })
}
