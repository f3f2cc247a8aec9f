//! Lists who may perform an action. The cluster has no list of all callers, so the result is
//! derived from role bindings and the principal constraints of policies.

use std::cell::Cell;
use std::collections::HashMap;

use model::{Binding, GroupObservation, PolicyDocument, Principal, RoleHolder, view};
use model_types::{AuthMethod, Scope, TokenRole};
use pipeline::{
    AuthorizationContext, Caller, Error, ReadResponse, RequestContext, parse_policy_principal,
};
use policy::{
    AttributeSet, Effect, KeyPolicyRuling, Policy, PrincipalKind, PrincipalMatcher, Statement,
};

use crate::analysis::explain::{HypotheticalRequest, last_groups};
use crate::messages::{self, PermittedSubject};
use crate::render;
use crate::service::AccessService;

const LISTED_MAX: usize = 10_000;
/// The maximum number of role bindings per scope, and of principals with recorded groups, to scan.
const SCAN_MAX: usize = 100_000;
/// The maximum work for one who-can query, in steps. The limit is needed because Raft entries
/// cannot be applied while the query runs. Matching a principal against one policy statement costs
/// one step.
const STEPS_MAX: usize = 1_000_000;
/// The cost, in budget steps, of reading a principal or evaluating a policy condition.
const EVALUATION_STEPS: usize = 50;

/// The principals that a role binding or `permit` statement applies to.
enum Grantee {
    Holder(RoleHolder),
    All(Option<PrincipalKind>),
}

struct SubjectSearch<'a> {
    authz: &'a AuthorizationContext<'a>,
    call: &'a HypotheticalRequest<'a>,
    /// The authentication method and MFA status to assume for all principals.
    authentication: (Option<AuthMethod>, bool),
    /// The last known members of each group. Empty unless the request asked for them.
    members: HashMap<String, Vec<&'a Principal>>,
    /// The `forbid` policy statements that may apply to the queried action. The `Option<bool>` is
    /// the value of the statement's condition, if that value is the same for all principals.
    forbids: Vec<(&'a Policy, &'a Statement, Option<bool>)>,
    steps: Cell<usize>,
    subjects: Vec<PermittedSubject>,
}

/// A role binding, `permit` statement or grant that gives access.
#[derive(Clone, Copy)]
enum GrantSource<'a> {
    Binding(&'a Binding),
    Permit(&'a Policy, &'a Statement),
    Grant(&'a model::Grant, &'a Scope),
}

impl AccessService {
    /// Lists the principals and groups that may perform an action.
    pub async fn who_can(
        &self,
        request: &mut RequestContext,
        params: &messages::WhoCan,
    ) -> Result<ReadResponse<messages::Permitted>, Error> {
        self.flush_observed_groups(request).await;
        let context = params.context.clone().unwrap_or_default();
        let read = |authz: &AuthorizationContext<'_>| {
            let call = &HypotheticalRequest::new(authz, &params.action, &context)?;
            let observations = if params.seen {
                view::group_observations(authz, None, SCAN_MAX)?
            } else {
                Vec::new()
            };
            let authentication = (context.method, context.mfa.unwrap_or(false));
            let mut search = SubjectSearch {
                authz,
                call,
                authentication,
                members: members(&observations),
                forbids: Vec::new(),
                steps: Cell::new(0),
                subjects: Vec::new(),
            };
            let is_complete = call.is_frozen() || (search.run()? && observations.len() < SCAN_MAX);
            let is_cut = !is_complete || search.is_exhausted();
            search.subjects.truncate(LISTED_MAX);
            search.subjects.sort_by(|one, other| one.subject.cmp(&other.subject));
            Ok(messages::Permitted { subjects: search.subjects, is_cut })
        };
        self.read(request, read).await
    }
}

impl<'a> SubjectSearch<'a> {
    /// Collects the principals and groups that may perform the action. Returns false if there were
    /// too many role bindings to scan them all.
    fn run(&mut self) -> Result<bool, Error> {
        let call = self.call;
        // Skip the Cedar translation of an AWS key policy: `passes_key_policy` evaluates the
        // original.
        let is_translation = |policy: &Policy| {
            call.resource.key_policy().is_some()
                && *policy.scope() == call.resource.scope
                && PolicyDocument::is_policy_id(policy.id())
        };
        let forbids = self.statements(Effect::Forbid).filter(|(policy, _)| !is_translation(policy));
        // Most policy conditions can be evaluated once for all principals. Those that read the
        // authentication method or MFA status cannot, because API tokens have their own fixed
        // values for both.
        let is_common =
            |it: &Statement| !it.mentions().intersects(AttributeSet::METHOD | AttributeSet::MFA);
        let common_result =
            |it| is_common(it).then(|| self.evaluate_conditions(it, None)).flatten();
        let forbids = forbids.map(|(policy, forbid)| (policy, forbid, common_result(forbid)));
        self.forbids = forbids.filter(|(.., holds)| *holds != Some(false)).collect();
        for (policy, permit) in
            self.statements(Effect::Permit).filter(|(it, _)| call.accepts_grants_from(it.scope()))
        {
            let grantee = match permit.principals() {
                PrincipalMatcher::Any => Some(Grantee::All(None)),
                PrincipalMatcher::All(kind) => Some(Grantee::All(Some(*kind))),
                PrincipalMatcher::One(kind, id) => parse_policy_principal(*kind, id)
                    .map(RoleHolder::Principal)
                    .map(Grantee::Holder),
                PrincipalMatcher::Group(_, id) => {
                    RoleHolder::parse(&format!("group:{id}")).map(Grantee::Holder)
                }
                PrincipalMatcher::Unsatisfiable => None,
            };
            grantee.map_or(Ok(()), |grantee| {
                self.add(&grantee, GrantSource::Permit(policy, permit))
            })?;
        }
        if let Some(key) = &call.resource.key {
            for grant in view::key_grants(
                self.authz,
                (&key.namespace, Some(&key.name)),
                None,
                None,
                usize::MAX,
            )? {
                if grant.operations.iter().any(|it| it.right() == Some(call.right))
                    && !grant.has_expired(call.context.now)
                    && self.authz.is_grant_backed(&call.resource, &grant, call.right)?
                {
                    let grantee = Grantee::Holder(RoleHolder::Principal(grant.grantee.clone()));
                    self.add(&grantee, GrantSource::Grant(&grant, &call.resource.scope))?;
                }
            }
        }
        let mut is_complete = true;
        let scopes = call.resource.scope.namespace().cloned().map(Scope::Namespace);
        for scope in [Scope::Cluster]
            .into_iter()
            .chain(scopes)
            .filter(|scope| call.accepts_grants_from(scope))
        {
            let bindings = view::bindings(self.authz, &scope, None, SCAN_MAX)?;
            is_complete &= bindings.len() < SCAN_MAX;
            // The owner of a KMIP object has more rights on it than their roles alone give.
            let owner = call
                .resource
                .key
                .as_ref()
                .and_then(|key| key.kmip_owner().cloned())
                .map(RoleHolder::Principal);
            let grants = |it: &&Binding| {
                let is_owner = Some(&it.holder) == owner.as_ref();
                if is_owner { policy::Ownership::Owner } else { policy::Ownership::Irrelevant }
                    .grants(it.role, call.right)
            };
            for binding in bindings.iter().filter(grants) {
                self.add(&Grantee::Holder(binding.holder.clone()), GrantSource::Binding(binding))?;
            }
        }
        Ok(is_complete)
    }

    fn add(&mut self, grantee: &Grantee, source: GrantSource<'_>) -> Result<(), Error> {
        let via = match source {
            GrantSource::Binding(_) => "binding",
            GrantSource::Permit(..) => "policy",
            GrantSource::Grant(..) => "grant",
        };
        self.list(grantee, source, via)?;
        if let Grantee::Holder(group @ RoleHolder::Group(..)) = grantee
            && !self.is_exhausted()
        {
            let group = group.to_string();
            for member in self.members.get(&group).cloned().unwrap_or_default() {
                self.list(&Grantee::Holder(RoleHolder::Principal(member.clone())), source, &group)?;
            }
        }
        Ok(())
    }

    fn spend(&self, steps: usize) {
        self.steps.set(self.steps.get() + steps);
    }

    fn is_exhausted(&self) -> bool {
        self.subjects.len() > LISTED_MAX || self.steps.get() > STEPS_MAX
    }

    /// Adds `grantee` to the list of principals with access, unless the policy that grants the
    /// access has a condition known to be false, or a `forbid` policy is known to apply.
    fn list(&mut self, grantee: &Grantee, source: GrantSource<'_>, via: &str) -> Result<(), Error> {
        if self.is_exhausted() {
            return Ok(());
        }
        self.spend(EVALUATION_STEPS + self.forbids.len());
        let caller = if let Grantee::Holder(RoleHolder::Principal(principal)) = grantee {
            let groups = last_groups(self.authz, principal)?;
            let (method, mfa) = self.authentication;
            let Some(caller) = self.authz.simulate_caller(principal, &groups, method, mfa)? else {
                return Ok(());
            };
            Some(caller)
        } else {
            None
        };
        let mut is_certain = caller.as_ref().is_none_or(|it| it.parent.is_none());
        let mut admin_level = None;
        let (by, scope, role, text) = match source {
            GrantSource::Binding(it) => {
                admin_level = (it.role == TokenRole::Admin && self.call.right.is_access_control())
                    .then(|| it.scope.level());
                (it.id.to_string(), &it.scope, Some(it.role.to_string()), None)
            }
            GrantSource::Grant(grant, scope) => {
                is_certain &= grant.constraints == model::GrantConstraints::default()
                    && grant.not_before.is_none_or(|at| at <= self.call.context.now);
                (grant.id.to_string(), scope, None, None)
            }
            GrantSource::Permit(policy, permit) => {
                match self.evaluate_conditions(permit, caller.as_ref()) {
                    Some(false) => return Ok(()),
                    holds => is_certain &= holds.is_some(),
                }
                (policy.id().to_string(), policy.scope(), None, self.call.visible_text(policy))
            }
        };
        match self.passes_key_policy(source, caller.as_ref()) {
            Some(false) => return Ok(()),
            passes => is_certain &= passes.is_some(),
        }
        for (policy, forbid, common_result) in &self.forbids {
            let applies = admin_level.is_none_or(|level| level >= policy.scope().level());
            let Some(is_complete) = covers(forbid, grantee, caller.as_ref()).filter(|_| applies)
            else {
                continue;
            };
            match common_result.or_else(|| self.evaluate_conditions(forbid, caller.as_ref())) {
                Some(false) => {}
                Some(true) if is_complete => return Ok(()),
                Some(true) | None => is_certain = false,
            }
        }
        let subject = match grantee {
            Grantee::Holder(holder) => holder.to_string(),
            Grantee::All(None) => "*".to_owned(),
            Grantee::All(Some(PrincipalKind::Token)) => "token:*".to_owned(),
            Grantee::All(Some(PrincipalKind::User)) => "user:*".to_owned(),
            Grantee::All(Some(PrincipalKind::Service)) => "service:*".to_owned(),
        };
        let via = via.to_owned();
        let scope = scope.to_string();
        let conditional = !is_certain;
        self.subjects.push(PermittedSubject { subject, via, by, scope, role, conditional, text });
        Ok(())
    }

    /// Whether the key's AWS policy lets `source` give access to `caller`, or to the members of a
    /// group. Returns `None` if that depends on the request or on the member.
    fn passes_key_policy(&self, source: GrantSource<'_>, caller: Option<&Caller>) -> Option<bool> {
        let HypotheticalRequest { resource, right, context, supplied_attributes, .. } = self.call;
        let Some(key_policy) = resource.key_policy() else { return Some(true) };
        if caller.is_none() && key_policy.names_principals() {
            return None;
        }
        let mut query =
            resource.policy_query(caller.unwrap_or(self.authz.caller()), *right, *context);
        query.is_recovery &= caller.is_some();
        let decision = key_policy.decide(&query);
        self.spend(EVALUATION_STEPS * (1 + decision.evaluated as usize));
        supplied_attributes.contains(decision.mentions).then_some(match (decision.ruling, source) {
            (KeyPolicyRuling::Allowed | KeyPolicyRuling::Deferred, _)
            | (KeyPolicyRuling::NotAllowed, GrantSource::Grant(..)) => true,
            (KeyPolicyRuling::NotAllowed, GrantSource::Permit(policy, _)) => {
                resource.is_policy_only()
                    && *policy.scope() == resource.scope
                    && !PolicyDocument::is_policy_id(policy.id())
            }
            (KeyPolicyRuling::Denied, _)
            | (KeyPolicyRuling::NotAllowed, GrantSource::Binding(_)) => false,
        })
    }

    /// Returns the policy statements with this effect that cover the requested action and resource.
    fn statements(
        &self,
        effect: Effect,
    ) -> impl Iterator<Item = (&'a Policy, &'a Statement)> + use<'a> {
        let HypotheticalRequest { resource, right, .. } = self.call;
        let all = resource
            .policies()
            .flat_map(|policy| policy.statements().iter().map(|it| (&**policy, it)));
        all.filter(move |(_, it)| {
            it.effect() == effect
                && it.matches_action(*right)
                && it.matches_resource(&resource.policy_resource())
        })
    }

    /// Evaluates the conditions of a policy statement. Returns `None` if they read request
    /// attributes whose value is unknown, or if the query has reached its work limit.
    fn evaluate_conditions(&self, statement: &Statement, caller: Option<&Caller>) -> Option<bool> {
        let HypotheticalRequest { resource, right, context, supplied_attributes: known, .. } =
            self.call;
        let known = if caller.is_some() { *known | AttributeSet::PRINCIPAL } else { *known };
        let method = self.authentication.0.unwrap_or(AuthMethod::Jwt);
        let mfa = self.authentication.1;
        let placeholder = policy::Caller::new(
            PrincipalKind::User,
            String::new(),
            String::new(),
            Vec::new(),
            method,
            mfa,
        );
        let mut query = resource.policy_query(self.authz.caller(), *right, *context);
        query.caller = caller.map_or(&placeholder, |caller| &caller.subject);
        (known.contains(statement.mentions()) && !self.is_exhausted()).then(|| {
            self.spend(if statement.is_conditional() { EVALUATION_STEPS } else { 0 });
            statement.conditions_hold(&query).unwrap_or(statement.effect() == Effect::Forbid)
        })
    }
}

fn members(observations: &[GroupObservation]) -> HashMap<String, Vec<&Principal>> {
    let mut members = HashMap::<_, Vec<_>>::new();
    for GroupObservation { principal, groups, .. } in observations {
        for group in render::groups(principal, groups) {
            members.entry(group).or_default().push(principal);
        }
    }
    members
}

/// Whether a `forbid` applies to all of the given principals (`Some(true)`), possibly to some
/// (`Some(false)`), or to none (`None`).
fn covers(forbid: &Statement, grantee: &Grantee, caller: Option<&Caller>) -> Option<bool> {
    if let Some(caller) = caller {
        return forbid.matches_principal(&caller.subject).then_some(true);
    }
    match (forbid.principals(), grantee) {
        (PrincipalMatcher::Unsatisfiable, _)
        | (
            PrincipalMatcher::All(PrincipalKind::Token)
            | PrincipalMatcher::One(PrincipalKind::Token, _),
            Grantee::Holder(_),
        ) => None,
        (PrincipalMatcher::Any, _) => Some(true),
        (PrincipalMatcher::All(kind), Grantee::All(Some(grantee_kind))) => {
            (kind == grantee_kind).then_some(true)
        }
        (PrincipalMatcher::Group(None, id), Grantee::Holder(group)) => {
            Some(group.to_string() == format!("group:{id}"))
        }
        (PrincipalMatcher::All(_) | PrincipalMatcher::One(..) | PrincipalMatcher::Group(..), _) => {
            Some(false)
        }
    }
}
