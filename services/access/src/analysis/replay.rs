//! Tests draft policies by evaluating requests from the audit log under both the current and the
//! draft policies.

use std::sync::Arc;
use std::time::Duration;

use model::{Principal, RoleHolder, view};
use model_types::limits::{NAMESPACE_POLICIES_MAX, TESTED_CALLS_MAX};
use model_types::{Action, KeyName, Namespace, Revision, Right, Time};
use pipeline::{
    AuthorizationContext, Context, EntityKind, Error, Permit, ReadAccess, ReadResponse,
    RequestContext, RequestTarget,
};
use policy::{AttributeSet, Policy, Rules, Verdict};
use tokio::time::Instant;
use values::AuditEntry;

use crate::analysis::explain::last_groups;
use crate::messages::{self, ChangedCall, PolicyTest};
use crate::policies::validate_policy;
use crate::render;
use crate::service::AccessService;
use crate::validate::{self, invalid};

const TESTED_CALLS_DEFAULT: u32 = 1_000;
const EXAMPLES_MAX: usize = 100;
/// How many policy statements to evaluate before releasing the state lock, which blocks the state
/// machine. Each replayed request counts as at least 20.
const STATEMENTS_PER_READ: u32 = 1_000;

impl AccessService {
    /// Evaluates draft policies against past requests from the audit log. `fetch_records` is given
    /// a start time and a limit. It must return the newest audit records that the caller may read
    /// and that satisfy [`AccessService::is_replayable`].
    pub async fn test_policies<F: Future<Output = Result<Vec<AuditEntry>, Error>>>(
        &self,
        request: &mut RequestContext,
        params: &messages::TestPolicy,
        fetch_records: impl FnOnce(Permit<ReadAccess>, (Time, usize)) -> F,
    ) -> Result<ReadResponse<PolicyTest>, Error> {
        self.flush_observed_groups(request).await;
        let read = |authz: &AuthorizationContext<'_>| {
            let scope = &authz.resource().scope;
            let current = authz.resource().policies().filter(|it| it.scope() == scope).cloned();
            let key_policy = authz.resource().key_policy().cloned();
            Ok((current.collect::<Vec<_>>(), key_policy, view::group_bindings(authz, scope)?))
        };
        let (permit, ReadResponse { value: (current, key_policy, groups), index }) =
            self.requests.decide::<ReadAccess, _>(request, read).await?;
        let last = params.last.unwrap_or(TESTED_CALLS_DEFAULT);
        if !(1..=TESTED_CALLS_MAX).contains(&last) {
            return Err(Error::invalid_field(
                "last",
                format!("`last` must be from 1 to {TESTED_CALLS_MAX}"),
            ));
        }
        let groups = groups.into_iter().filter_map(|it| {
            let RoleHolder::Group(issuer, name) = it.holder else { return None };
            Some((format!("{issuer}/{name}"), it.role))
        });
        let policies = apply_drafts(request, current, params).await?;
        // Deleting a part of the translation deletes the key's AWS policy.
        let keeps_document =
            !params.delete.iter().any(|id| model::PolicyDocument::is_policy_id(id));
        let draft = Arc::new(match key_policy.filter(|_| keeps_document) {
            Some(key_policy) => Rules::with_key_policy(Revision(0), policies, key_policy),
            None => Rules::new(Revision(0), policies, groups.collect()),
        });
        let calls =
            fetch_records(permit, (Time(params.since.map_or(0, |it| it.0)), last as usize)).await?;
        let mut test = PolicyTest::default();
        let mut calls = calls.iter();
        while calls.len() > 0 {
            check_deadline(request)?;
            self.requests.read_authenticated_locally(request, |authz| {
                let mut evaluated = 0;
                while evaluated < STATEMENTS_PER_READ
                    && let Some(call) = calls.next()
                {
                    evaluated += replay(authz, &draft, call, &mut test)?.max(20);
                }
                Ok(())
            })?;
            tokio::task::yield_now().await;
        }
        Ok(ReadResponse { value: test, index })
    }

    /// Whether an audit record can be used to test draft policies. It must describe a single client
    /// request that required a permission, and not an attempt that a retry superseded.
    pub fn is_replayable(entry: &AuditEntry) -> bool {
        required_right(entry).is_some()
            && Principal::parse(&entry.principal).is_some()
            && entry.outcome != "superseded"
            && entry.edge != 0
            && !entry.details.contains_key("count")
    }
}

/// Fails two seconds before the deadline, so that the client gets an error instead of timing out
/// and retrying.
fn check_deadline(request: &RequestContext) -> Result<(), Error> {
    if Instant::now() + Duration::from_secs(2) >= request.deadline {
        return Err(invalid("the policy test takes too long: test fewer drafts, or lower `last`"));
    }
    Ok(())
}

async fn apply_drafts(
    request: &RequestContext,
    mut policies: Vec<Arc<Policy>>,
    params: &messages::TestPolicy,
) -> Result<Vec<Arc<Policy>>, Error> {
    if params.put.len().max(params.delete.len()) > NAMESPACE_POLICIES_MAX as usize {
        return Err(Error::invalid_field(
            "put",
            format!("`put` and `delete` must each have at most {NAMESPACE_POLICIES_MAX} entries"),
        ));
    }
    for id in &params.delete {
        let id = validate::name("delete", id)?;
        let at = policies.iter().position(|it| *it.id() == id);
        policies.remove(
            at.ok_or_else(|| Error::not_found(EntityKind::Policy, format!("the policy {id}")))?,
        );
    }
    for messages::DraftPolicy { id, text } in &params.put {
        check_deadline(request)?;
        let policy =
            validate_policy(request.scope(), validate::name("id", id)?, text.clone()).await?;
        policies.retain(|it| it.id() != policy.id());
        policies.push(Arc::new(policy));
    }
    Ok(policies)
}

fn required_right(entry: &AuditEntry) -> Option<Right> {
    entry.action.parse().ok().and_then(Action::right)
}

/// Evaluates one recorded request and adds the result to `test`. Returns the number of policy
/// statements evaluated.
fn replay(
    authz: &AuthorizationContext<'_>,
    draft: &Arc<Rules>,
    call: &AuditEntry,
    test: &mut PolicyTest,
) -> Result<u32, Error> {
    let comparison = verdicts(authz, draft, call)?;
    let evaluated =
        comparison.as_ref().map_or(0, |(before, after, _)| before.evaluated + after.evaluated);
    let Some((before, after, true)) = comparison else {
        test.undecidable += 1;
        return Ok(evaluated);
    };
    test.decided += 1;
    test.changed += u32::from(before.is_allowed != after.is_allowed);
    if before.is_allowed != after.is_allowed && test.examples.len() < EXAMPLES_MAX {
        let deciding = after.forbids().chain(after.permits().filter(|_| after.is_allowed));
        let roles = after
            .roles
            .iter()
            .filter(|role| after.is_allowed && required_right(call).is_some_and(|it| role.has(it)));
        let by = deciding
            .map(|it| it.policy.audit_name().to_owned())
            .chain(roles.map(|role| format!("role.{role}")));
        test.examples.push(ChangedCall {
            position: call.leaf,
            principal: call.principal.clone(),
            action: call.action.clone(),
            key: call.keys.first().and_then(|key| key.name.clone()),
            before: render::decision(before.is_allowed),
            after: render::decision(after.is_allowed),
            by: by.collect(),
        });
    }
    Ok(evaluated)
}

/// Authorizes a past request from the audit log twice. Returns the decision under the current
/// policies, the decision under the draft policies, and whether the audit record has every
/// attribute that the policies read. Returns `None` if the request's caller or key can no longer be
/// found.
fn verdicts(
    authz: &AuthorizationContext<'_>,
    draft: &Arc<Rules>,
    call: &AuditEntry,
) -> Result<Option<(Verdict, Verdict, bool)>, Error> {
    let Some((right, principal)) = required_right(call).zip(Principal::parse(&call.principal))
    else {
        return Ok(None);
    };
    let groups = last_groups(authz, &principal)?;
    let mfa = call.details.contains_key("mfa");
    let Some(caller) = authz.simulate_caller(&principal, &groups, None, mfa)? else {
        return Ok(None);
    };
    let key = call.keys.first();
    let namespace = Namespace::new(&call.namespace).ok();
    let target =
        match (key.map(|key| KeyName::new(key.name.clone().unwrap_or_default())), &namespace) {
            (Some(Ok(name)), Some(_)) => RequestTarget::Key(name),
            (None, Some(_)) if right.levels() != [model_types::ScopeLevel::Key] => {
                RequestTarget::Namespace
            }
            (_, None) => RequestTarget::Cluster,
            (Some(Err(_)) | None, Some(_)) => return Ok(None),
        };
    let mut resource = authz.load_resource(&target.scope(right, &namespace.unwrap_or_default()))?;
    let version = key.map_or(0, |key| key.version);
    let context = Context {
        source: call.source.parse().ok(),
        now: Time(call.decided_at.0),
        version,
        ..Context::default()
    };
    let mut known = AttributeSet::PRINCIPAL
        | AttributeSet::METHOD
        | AttributeSet::MFA
        | AttributeSet::SOURCE
        | AttributeSet::NOW;
    if version > 0 {
        known = known | AttributeSet::VERSION;
    }
    let before = policy::decide(&resource.policy_query(&caller, right, context));
    if authz.resource().scope.contains(&resource.scope) {
        resource.rules[authz.resource().scope.level() as usize] = Some(Arc::clone(draft));
    }
    let after = policy::decide(&resource.policy_query(&caller, right, context));
    let is_known = known.contains(before.mentions | after.mentions);
    Ok(Some((before, after, is_known)))
}
