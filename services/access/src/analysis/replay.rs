//! Tests draft policies by evaluating requests from the audit log under both the current and the
//! draft policies.

use std::sync::Arc;
use std::time::Duration;

use model::{Holder, Principal, view};
use model_types::limits::{NAMESPACE_POLICIES_MAX, TESTED_CALLS_MAX};
use model_types::{Action, KeyName, Namespace, Revision, Right, Time};
use pipeline::{Context, EntityKind, Error, Invocation, Permit, Place, ReadAccess, Seen, Sight};
use policy::{Mentions, Policy, Rules, Verdict};
use tokio::time::Instant;
use values::AuditEntry;

use crate::analysis::explain::last_groups;
use crate::validate::{self, invalid};
use crate::messages::{self, ChangedCall, PolicyTest};
use crate::policies::validated;
use crate::service::{Access, begun};
use crate::render;

const TESTED_USUALLY: u32 = 1_000;
const EXAMPLES_MAX: usize = 100;
/// How many policy statements to evaluate per state read, which blocks Raft apply. Each replayed
/// request counts as at least 20.
const AT_ONCE: u32 = 1_000;

impl Access {
    /// Evaluates draft policies against recorded requests. `recorded` must fetch the newest audit
    /// records in the permit's scope that satisfy [`Access::is_call`], given a start time and a
    /// limit.
    pub async fn test_policies<F: Future<Output = Result<Vec<AuditEntry>, Error>>>(
        &self,
        invocation: &mut Invocation,
        asked: &messages::TestPolicy,
        recorded: impl FnOnce(Permit<ReadAccess>, (Time, usize)) -> F,
    ) -> Result<Seen<PolicyTest>, Error> {
        self.note_groups_for(invocation).await;
        let look = |sight: &Sight<'_>| {
            let scope = &sight.site().scope;
            let present = sight.site().policies().filter(|it| it.scope() == scope).cloned();
            begun(sight).and(Ok((present.collect::<Vec<_>>(), view::group_bindings(sight, scope)?)))
        };
        let (permit, Seen { value: (present, groups), index }) =
            self.requests.decide::<ReadAccess, _>(invocation, look).await?;
        let last = asked.last.unwrap_or(TESTED_USUALLY);
        if !(1..=TESTED_CALLS_MAX).contains(&last) {
            return Err(Error::invalid_field(
                "last",
                format!("`last` must be from 1 to {TESTED_CALLS_MAX}"),
            ));
        }
        let groups = groups.into_iter().filter_map(|it| {
            let Holder::Group(issuer, name) = it.holder else { return None };
            Some((format!("{issuer}/{name}"), it.role))
        });
        let draft = Arc::new(Rules::new(
            Revision(0),
            drafted(invocation, present, asked).await?,
            groups.collect(),
        ));
        let calls =
            recorded(permit, (Time(asked.since.map_or(0, |it| it.0)), last as usize)).await?;
        let (mut test, mut calls) = (PolicyTest::default(), calls.iter());
        while calls.len() > 0 {
            check_time(invocation)?;
            self.requests.read_authenticated_locally(invocation, |sight| {
                let mut evaluated = 0;
                while evaluated < AT_ONCE
                    && let Some(call) = calls.next()
                {
                    evaluated += replay(sight, &draft, call, &mut test)?.max(20);
                }
                Ok(())
            })?;
            tokio::task::yield_now().await;
        }
        Ok(Seen { value: test, index })
    }

    /// Whether an audit record describes the final attempt of a caller's request that required a
    /// permission.
    pub fn is_call(entry: &AuditEntry) -> bool {
        right_of(entry).is_some()
            && Principal::parse(&entry.principal).is_some()
            && entry.outcome != "superseded"
            && entry.edge != 0
            && !entry.details.contains_key("count")
    }
}

/// Fails two seconds before the deadline, so that the client gets an error instead of timing out
/// and retrying.
fn check_time(invocation: &Invocation) -> Result<(), Error> {
    if Instant::now() + Duration::from_secs(2) >= invocation.deadline {
        return Err(invalid("the policy test takes too long: test fewer drafts, or lower `last`"));
    }
    Ok(())
}

async fn drafted(
    invocation: &Invocation,
    mut policies: Vec<Arc<Policy>>,
    asked: &messages::TestPolicy,
) -> Result<Vec<Arc<Policy>>, Error> {
    if asked.put.len().max(asked.delete.len()) > NAMESPACE_POLICIES_MAX as usize {
        return Err(Error::invalid_field(
            "put",
            format!("`put` and `delete` must each have at most {NAMESPACE_POLICIES_MAX} entries"),
        ));
    }
    for id in &asked.delete {
        let id = validate::name("delete", id)?;
        let at = policies.iter().position(|it| *it.id() == id);
        policies.remove(
            at.ok_or_else(|| Error::not_found(EntityKind::Policy, format!("the policy {id}")))?,
        );
    }
    for messages::DraftPolicy { id, text } in &asked.put {
        check_time(invocation)?;
        let policy = validated(invocation.scope(), validate::name("id", id)?, text.clone()).await?;
        policies.retain(|it| it.id() != policy.id());
        policies.push(Arc::new(policy));
    }
    Ok(policies)
}

fn right_of(entry: &AuditEntry) -> Option<Right> {
    entry.action.parse().ok().and_then(Action::right)
}

/// Evaluates one recorded request and adds the result to `test`. Returns the number of policy
/// statements evaluated.
fn replay(
    sight: &Sight<'_>,
    draft: &Arc<Rules>,
    call: &AuditEntry,
    test: &mut PolicyTest,
) -> Result<u32, Error> {
    let found = verdicts(sight, draft, call)?;
    let evaluated =
        found.as_ref().map_or(0, |(before, after, _)| before.evaluated + after.evaluated);
    let Some((before, after, true)) = found else {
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
            .filter(|role| after.is_allowed && right_of(call).is_some_and(|it| role.has(it)));
        let by = deciding
            .map(|it| it.policy.recorded().to_owned())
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

/// Returns the current decision, the draft's decision, and whether the audit record has every
/// attribute that they read. Returns `None` if the caller or key cannot be resolved any more.
fn verdicts(
    sight: &Sight<'_>,
    draft: &Arc<Rules>,
    call: &AuditEntry,
) -> Result<Option<(Verdict, Verdict, bool)>, Error> {
    let Some((right, principal)) = right_of(call).zip(Principal::parse(&call.principal)) else {
        return Ok(None);
    };
    let (groups, mfa) = (last_groups(sight, &principal)?, call.details.contains_key("mfa"));
    let Some(caller) = sight.imagine(&principal, &groups, None, mfa)? else { return Ok(None) };
    let (key, namespace) = (call.keys.first(), Namespace::new(&call.namespace).ok());
    let place =
        match (key.map(|key| KeyName::new(key.name.clone().unwrap_or_default())), &namespace) {
            (Some(Ok(name)), Some(_)) => Place::Key(name),
            (None, Some(_)) if right.levels() != [model_types::Level::Key] => Place::Namespace,
            (_, None) => Place::Cluster,
            (Some(Err(_)) | None, Some(_)) => return Ok(None),
        };
    let mut site = sight.site_of(&place.scope(right, &namespace.unwrap_or_default()))?;
    let version = key.map_or(0, |key| key.version);
    let context = Context {
        source: call.source.parse().ok(),
        now: Time(call.decided_at.0),
        version,
        ..Context::default()
    };
    let mut known =
        Mentions::PRINCIPAL | Mentions::METHOD | Mentions::MFA | Mentions::SOURCE | Mentions::NOW;
    if version > 0 {
        known = known | Mentions::VERSION;
    }
    let before = policy::decide(&site.question(&caller, right, context));
    if sight.site().scope.contains(&site.scope) {
        site.rules[sight.site().scope.level() as usize] = Some(Arc::clone(draft));
    }
    let after = policy::decide(&site.question(&caller, right, context));
    let is_known = known.contains(before.mentions | after.mentions);
    Ok(Some((before, after, is_known)))
}
