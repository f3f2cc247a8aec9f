//! Computes when each source of access gave access.
//!
//! Each rule is evaluated once for each state of the key, and the results are combined as timelines.
//! The work therefore grows with the number of changes, not with that number times the principals.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use model::{
    CredentialId, Grant, GrantConstraints, Interval, Moment, PastRecords, PolicyDocument,
    RecordVersion, StateReadError,
};
use model_types::limits::GRANT_CHAIN_MAX;
use model_types::{Right, Roles, ScopeLevel, TokenRole};
use policy::{
    AccessQuery, Certainty, Context, KeyPolicyRuling, Ownership, PartialCaller, PartialQuery,
    PrincipalMatcher,
};

use super::principals::{PastCaller, matcher};
use super::resource::PastResource;
use super::rules::{PastPolicy, PastRules, Source};
use super::timeline::{Timeline, intersection, overlapping};

/// The most evaluations of `forbid` policies whose conditions read the principal. Afterwards, such
/// a policy makes the access of the remaining principals conditional.
const PRINCIPAL_EVALUATIONS_MAX: usize = 100_000;
const ALL_TIME: Interval = Moment::MIN..Moment::MAX;

/// What a principal needs so that another can get access through it.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
enum Requirement {
    /// The parent of a child token needs access of any kind.
    AnyAccess,
    /// The creator of a grant needs access through a role or a policy.
    OwnAccess,
    /// A grantee that delegates its grant needs no role or policy, but no policy may deny it the
    /// action.
    NoDenial,
}

/// Evaluates one action on one resource.
pub(super) struct Evaluation<'a> {
    past: &'a PastRecords,
    resource: &'a PastResource,
    rules: &'a [&'a PastRules],
    right: Right,
    /// When the states of the key and the namespace allowed the action.
    usable: Timeline,
    /// The principals that own the key, or that its AWS policy names.
    named_by_key: HashSet<PrincipalMatcher>,
    /// The `forbid` policies for this action: first those that do not read the principal, then those
    /// that do.
    forbids: [Vec<&'a PastPolicy>; 2],
    principal_evaluations: usize,
    roles: HashMap<(PartialCaller, TokenRole), Rc<Timeline>>,
    not_forbidden: HashMap<(PartialCaller, bool), Rc<Timeline>>,
    requirements: HashMap<(PartialCaller, Requirement), Rc<Timeline>>,
}

impl<'a> Evaluation<'a> {
    pub(super) fn new(
        past: &'a PastRecords,
        resource: &'a PastResource,
        rules: &'a [&'a PastRules],
        right: Right,
    ) -> Self {
        let mut usable = Timeline::default();
        let mut named_by_key = HashSet::new();
        for (interval, state) in &resource.states {
            usable.push(interval.clone(), state.allows(right));
            named_by_key.extend(state.key.iter().filter_map(|key| key.kmip_owner()).map(matcher));
            named_by_key
                .extend(state.key_policy.iter().flat_map(|policy| policy.principals()).cloned());
        }
        let mut forbids = [Vec::new(), Vec::new()];
        for forbid in rules.iter().flat_map(|rules| &rules.forbids) {
            let statements = forbid.policy.statements();
            if statements.is_empty()
                || statements.iter().any(|statement| statement.matches_action(right))
            {
                forbids[usize::from(forbid.reads_principal)].push(&**forbid);
            }
        }
        Self {
            past,
            resource,
            rules,
            right,
            usable,
            named_by_key,
            forbids,
            principal_evaluations: 0,
            roles: HashMap::new(),
            not_forbidden: HashMap::new(),
            requirements: HashMap::new(),
        }
    }

    /// Returns when each of `sources`, which are for `grantee`, gave it access.
    pub(super) fn access(
        &mut self,
        grantee: &PastCaller,
        sources: &[RecordVersion<Source>],
    ) -> Result<Vec<Timeline>, StateReadError> {
        let mut given = Vec::new();
        for source in sources {
            given.push(self.gives(source, &grantee.caller.principals, &grantee.caller)?);
        }
        if given.iter().all(|timeline| timeline.0.is_empty()) {
            return Ok(given);
        }
        let unrestricted = self.unrestricted(grantee, Requirement::AnyAccess)?;
        Ok(given.iter().map(|timeline| timeline.and(&self.usable).and(&unrestricted)).collect())
    }

    /// Returns the times at which a source of access permitted the action to `caller`,
    /// ignoring `forbid` policies. `grantee` is the principal or group that the source names.
    fn gives(
        &mut self,
        source: &RecordVersion<Source>,
        grantee: &PrincipalMatcher,
        caller: &PartialCaller,
    ) -> Result<Timeline, StateReadError> {
        let interval = &source.interval;
        if !source.value.kind().can_give(self.right, self.resource.purpose()) {
            return Ok(Timeline::default());
        }
        Ok(match &source.value {
            Source::Profile(_) => self.without_permission(caller, interval),
            Source::AcmeBinding(id, _) => {
                let suspended = self.past.suspensions(&CredentialId::AcmeAccount(*id));
                self.without_permission(caller, interval).and(&Timeline::during(suspended).not())
            }
            Source::CertifiedKey => Timeline::new(interval.clone(), Certainty::Conditional),
            Source::Role(role, _) if !Ownership::Owner.grants(*role, self.right) => {
                Timeline::default()
            }
            Source::Role(role, _) => {
                Timeline::new(interval.clone(), Certainty::Always).and(&self.role(*role, caller))
            }
            Source::Permit(permit) => {
                self.decide(caller, interval, Some(permit), &|query| query.is_permitted(grantee))
            }
            Source::KeyPolicy => self.ruling(caller, interval, KeyPolicyRuling::Allowed),
            Source::Grant(grant) => {
                let denied = self.ruling(caller, interval, KeyPolicyRuling::Denied);
                self.grant(grant, interval, GRANT_CHAIN_MAX)?.and(&denied.not())
            }
        })
    }

    /// Returns when the key accepted a request that needs no permission. A key with an AWS policy or
    /// `policy_only` may also need a `permit`.
    fn without_permission(&self, caller: &PartialCaller, interval: &Interval) -> Timeline {
        let mut timeline = Timeline::default();
        for (part, state) in overlapping(&self.resource.states, interval) {
            let needs_permit = !self.right.is_exempt_from_policy_only()
                && (state.key_policy.is_some()
                    || state.key.as_ref().is_some_and(|key| key.lifecycle.rules.is_policy_only));
            timeline.push(part, Certainty::Conditional.max((!needs_permit).into()));
        }
        timeline.and(&self.ruling(caller, interval, KeyPolicyRuling::Denied).not())
    }

    fn role(&mut self, role: TokenRole, caller: &PartialCaller) -> Rc<Timeline> {
        let is_named = self.named_by_key.contains(&caller.principals);
        let cache_key = (if is_named { caller.clone() } else { caller.anonymous() }, role);
        if let Some(cached) = self.roles.get(&cache_key) {
            return Rc::clone(cached);
        }
        let keys = self.resource.states.iter().filter_map(|(_, state)| state.key.as_ref());
        let may_own = keys
            .filter_map(|key| key.kmip_owner())
            .any(|owner| matcher(owner) == caller.principals);
        let timeline = self.decide(&cache_key.0, &ALL_TIME, None, &|mut partial| {
            partial.query.direct_roles[0] = Roles::from_iter([role]);
            let permitted = partial.is_permitted(&caller.principals);
            if !may_own {
                return permitted;
            }
            // The owner of a KMIP object has more rights on it, but only with a certificate.
            partial.query.ownership = Ownership::Owner;
            permitted.max(partial.is_permitted(&caller.principals).min(Certainty::Conditional))
        });
        Rc::clone(self.roles.entry(cache_key).or_insert(timeline.into()))
    }

    /// Returns the times at which a grant covered the action and its grantors could still delegate
    /// it.
    fn grant(
        &mut self,
        grant: &Grant,
        interval: &Interval,
        links_left: usize,
    ) -> Result<Timeline, StateReadError> {
        let operations =
            grant.operations.iter().filter(|operation| operation.right() == Some(self.right));
        let is_unrestricted =
            operations.map(|operation| operation.unrestricted() == *operation).max();
        let Some(is_unrestricted) =
            is_unrestricted.filter(|_| links_left > 0 && !interval.is_empty())
        else {
            return Ok(Timeline::default());
        };
        let is_certain = is_unrestricted && grant.constraints == GrantConstraints::default();
        let suspended = Timeline::during(self.past.suspensions(&CredentialId::Grant(grant.id)));
        let covered =
            Timeline::new(interval.clone(), Certainty::Conditional.max(is_certain.into()))
                .and(&suspended.not());

        let mut grantor = PastCaller::load(self.past, &matcher(&grant.grantor.principal))?;
        if let Some(issuer) = grant.grantor.principal.issuer() {
            let groups = grant.grantor.groups.iter().map(|group| format!("{issuer}/{group}"));
            grantor.caller.mfa = Some(grant.grantor.mfa);
            if grant.grantor.groups.iter().all(|group| group != model_types::issuer::UNKNOWN_GROUPS)
            {
                grantor.caller.groups = Some(groups.collect());
                grantor.caller.name = Some(String::new());
            }
        }
        let Some(parent) = grant.parent else {
            return Ok(covered.and(&*self.meets(&grantor, Requirement::OwnAccess)?));
        };
        let mut inherited = Vec::new();
        for (valid, parent) in
            self.rules.iter().filter_map(|rules| rules.grants.get(&parent)).flatten()
        {
            inherited.push(self.grant(parent, &intersection(valid, interval), links_left - 1)?);
        }
        Ok(covered
            .and(&*self.meets(&grantor, Requirement::NoDenial)?)
            .and(&Timeline::any(inherited)))
    }

    /// Returns the times at which a principal and all its parent tokens met `requirement`. The
    /// principal's groups must be known.
    fn meets(
        &mut self,
        principal: &PastCaller,
        requirement: Requirement,
    ) -> Result<Rc<Timeline>, StateReadError> {
        let caller = &principal.caller;
        let cache_key = (caller.clone(), requirement);
        if let Some(cached) = self.requirements.get(&cache_key) {
            return Ok(Rc::clone(cached));
        }
        let mut given = Vec::new();
        if requirement == Requirement::NoDenial {
            given.push(self.ruling(caller, &ALL_TIME, KeyPolicyRuling::Denied).not());
        } else {
            let everyone =
                [PrincipalMatcher::Any, PrincipalMatcher::All(caller.placeholder().kind())];
            for grantee in constraints_naming(caller).iter().chain(&everyone) {
                for source in
                    self.rules.iter().filter_map(|rules| rules.sources.get(grantee)).flatten()
                {
                    let counts = match source.value {
                        Source::Role(..) | Source::Permit(_) | Source::KeyPolicy => true,
                        Source::Grant(_) | Source::Profile(_) => {
                            requirement == Requirement::AnyAccess
                        }
                        Source::AcmeBinding(..) | Source::CertifiedKey => false,
                    };
                    if counts {
                        given.push(self.gives(source, grantee, caller)?);
                    }
                }
            }
        }
        let timeline = Timeline::any(given).and(&self.unrestricted(principal, requirement)?);
        Ok(Rc::clone(self.requirements.entry(cache_key).or_insert(timeline.into())))
    }

    /// Returns the times at which the caller could authenticate, no policy forbade the action, and
    /// any parent token met the requirement `for_parent`.
    fn unrestricted(
        &mut self,
        PastCaller { caller, valid, parent }: &PastCaller,
        for_parent: Requirement,
    ) -> Result<Timeline, StateReadError> {
        let mut timeline = valid.and(&self.not_forbidden_for_similar(caller, false));
        let mut individual = Vec::new();
        for constraint in constraints_naming(caller) {
            let naming = self.rules.iter().filter_map(|rules| rules.forbids_of.get(&constraint));
            individual.extend(naming.flatten().map(|forbid| &**forbid));
        }
        let [_, reading_principal] = &self.forbids;
        if caller.name.is_some() && self.principal_evaluations < PRINCIPAL_EVALUATIONS_MAX {
            let states =
                |forbid: &&PastPolicy| overlapping(&self.resource.states, &forbid.interval).count();
            self.principal_evaluations += reading_principal.iter().map(states).sum::<usize>();
            individual.extend(reading_principal);
        } else {
            timeline = timeline.and(&self.not_forbidden_for_similar(caller, true));
        }
        if let Some(parent) = parent {
            timeline =
                timeline.and(&*self.meets(&PastCaller::load(self.past, parent)?, for_parent)?);
        }
        Ok(timeline.and(&self.not_forbidden_by(&individual, caller)))
    }

    fn not_forbidden_for_similar(
        &mut self,
        caller: &PartialCaller,
        reads_principal: bool,
    ) -> Rc<Timeline> {
        let cache_key = (caller.anonymous(), reads_principal);
        if let Some(cached) = self.not_forbidden.get(&cache_key) {
            return Rc::clone(cached);
        }
        let timeline =
            self.not_forbidden_by(&self.forbids[usize::from(reads_principal)], &cache_key.0);
        Rc::clone(self.not_forbidden.entry(cache_key).or_insert(timeline.into()))
    }

    fn not_forbidden_by(&self, forbids: &[&PastPolicy], caller: &PartialCaller) -> Timeline {
        let forbidden = |forbid: &&PastPolicy| {
            self.decide(caller, &forbid.interval, Some(forbid), &|query| query.is_forbidden())
        };
        Timeline::any(forbids.iter().map(forbidden).collect()).not()
    }

    fn ruling(
        &self,
        caller: &PartialCaller,
        interval: &Interval,
        ruling: KeyPolicyRuling,
    ) -> Timeline {
        self.decide(caller, interval, None, &|query| query.has_ruling(ruling))
    }

    /// Asks the policy evaluator one question for each state of the resource in `interval`.
    fn decide(
        &self,
        caller: &PartialCaller,
        interval: &Interval,
        policy: Option<&PastPolicy>,
        question: &dyn Fn(PartialQuery<'_>) -> Certainty,
    ) -> Timeline {
        let placeholder = caller.placeholder();
        let mut timeline = Timeline::default();
        for (part, state) in overlapping(&self.resource.states, interval) {
            let mut rules = [None; 3];
            if let Some(PastPolicy { policy, rules: own, .. }) = policy {
                let level = policy.scope().level();
                // The key's AWS policy is evaluated instead of its stored translation to Cedar.
                if level == ScopeLevel::Key
                    && state.key_policy.is_some()
                    && PolicyDocument::is_policy_id(policy.id())
                {
                    continue;
                }
                rules[level as usize] = Some(own);
            }
            let query = AccessQuery {
                caller: &placeholder,
                direct_roles: [Roles::default(); 2],
                is_recovery: false,
                ownership: Ownership::Irrelevant,
                right: self.right,
                resource: state.for_policies(),
                rules,
                context: Context::default(),
            };
            timeline.push(
                part,
                question(PartialQuery { query, caller, key_policy: state.key_policy.as_ref() }),
            );
        }
        timeline
    }
}

/// The principal constraints that name the caller, or a group that it is known to be in.
fn constraints_naming(caller: &PartialCaller) -> Vec<PrincipalMatcher> {
    let mut constraints = vec![caller.principals.clone()];
    let kinds = [None, Some(policy::PrincipalKind::User), Some(policy::PrincipalKind::Service)];
    let own_group =
        if let PrincipalMatcher::Group(_, id) = &caller.principals { Some(id) } else { None };
    for group in caller.groups.iter().flatten().chain(own_group) {
        constraints.extend(kinds.map(|kind| PrincipalMatcher::Group(kind, group.clone())));
    }
    constraints
}
