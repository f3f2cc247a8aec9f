//! The role bindings, policies and grants that were in force during a period, parsed and indexed.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use model::{
    Grant, Interval, Moment, PastRecords, Principal, RecordVersion, RoleHolder, StateReadError,
};
use model_types::{GrantId, Revision, Scope, TokenRole};
use policy::{AttributeSet, Effect, Policy, PrincipalMatcher, Rules};

use super::principals::matcher;
use super::resource::PastResource;
use super::timeline::intersection;

/// One version of one Cedar policy.
pub(super) struct PastPolicy {
    pub(super) interval: Interval,
    pub(super) policy: Arc<Policy>,
    /// Has only `policy`, so that its effect can be evaluated separately.
    pub(super) rules: Rules,
    /// Whether a condition reads the principal, and so must be evaluated for each one.
    pub(super) reads_principal: bool,
}

/// Something that can give access.
pub(super) enum Source {
    Role(TokenRole, Scope),
    Permit(Rc<PastPolicy>),
    /// An `Allow` in the key's AWS policy.
    KeyPolicy,
    Grant(Rc<Grant>),
}

/// The past rules of the cluster, of a namespace or of a key.
#[derive(Default)]
pub(super) struct PastRules {
    /// The sources of access, by the principals that they are for.
    pub(super) sources: HashMap<PrincipalMatcher, Vec<RecordVersion<Source>>>,
    pub(super) forbids: Vec<Rc<PastPolicy>>,
    /// The policies among `forbids`, by the principal constraints of their statements.
    pub(super) forbids_of: HashMap<PrincipalMatcher, Vec<Rc<PastPolicy>>>,
    pub(super) grants: BTreeMap<GrantId, Vec<(Interval, Rc<Grant>)>>,
}

impl PastRules {
    pub(super) fn of_scope(
        past: &PastRecords,
        scope: &Scope,
        period: &Interval,
    ) -> Result<Self, StateReadError> {
        let mut rules = Self::default();
        for RecordVersion { interval, by, value: binding } in past.bindings(scope)? {
            let holder = match &binding.holder {
                RoleHolder::Principal(principal) => matcher(principal),
                RoleHolder::Group(issuer, name) => {
                    PrincipalMatcher::Group(None, format!("{issuer}/{name}"))
                }
            };
            rules.add(
                holder,
                intersection(&interval, period),
                by,
                Source::Role(binding.role, binding.scope),
            );
        }
        rules.add_policies(past, scope, period)?;
        Ok(rules)
    }

    pub(super) fn of_key(
        past: &PastRecords,
        resource: &PastResource,
        period: &Interval,
    ) -> Result<Self, StateReadError> {
        let mut rules = Self::default();
        let Some(id) = resource.key else { return Ok(rules) };
        // Policies and grants are stored under the name that the key had at the time.
        for RecordVersion { interval, value: (namespace, name), .. } in past.key_names(id)? {
            let scope = Scope::Key(namespace, name);
            let period = intersection(&interval, period);
            rules.add_policies(past, &scope, &period)?;
            for version in past.grants(&scope)? {
                let grant = Rc::new(version.value);
                let valid = grant.not_before.map_or(Moment::MIN, Moment::start_of)
                    ..grant.expires_at.map_or(Moment::MAX, Moment::start_of);
                let interval = intersection(&intersection(&version.interval, &period), &valid);
                rules
                    .grants
                    .entry(grant.id)
                    .or_default()
                    .push((interval.clone(), Rc::clone(&grant)));
                let grantor = Some(grant.grantor.principal.clone());
                rules.add(matcher(&grant.grantee), interval, grantor, Source::Grant(grant));
            }
        }
        for (interval, state) in &resource.states {
            let named: HashSet<_> =
                state.key_policy.iter().flat_map(|policy| policy.principals()).collect();
            for principals in named {
                let by = past.document_author(id, interval.start);
                rules.add(principals.clone(), interval.clone(), by, Source::KeyPolicy);
            }
        }
        Ok(rules)
    }

    fn add_policies(
        &mut self,
        past: &PastRecords,
        scope: &Scope,
        period: &Interval,
    ) -> Result<(), StateReadError> {
        for (id, version) in past.policies(scope)? {
            let interval = intersection(&version.interval, period);
            if interval.is_empty() {
                continue;
            }
            let policy = Arc::new(Policy::parse(scope.clone(), id, &version.value.text));
            let principals_of = |effect| -> HashSet<_> {
                let statements =
                    policy.statements().iter().filter(|statement| statement.effect() == effect);
                statements.map(|statement| statement.principals().clone()).collect()
            };
            let shared = Rc::new(PastPolicy {
                interval: interval.clone(),
                policy: Arc::clone(&policy),
                rules: Rules::new(Revision(0), vec![Arc::clone(&policy)], Vec::new()),
                reads_principal: policy
                    .statements()
                    .iter()
                    .any(|statement| statement.mentions().contains(AttributeSet::PRINCIPAL)),
            });
            for principals in principals_of(Effect::Permit) {
                self.add(
                    principals,
                    interval.clone(),
                    version.by.clone(),
                    Source::Permit(Rc::clone(&shared)),
                );
            }
            let forbidden = principals_of(Effect::Forbid);
            if !forbidden.is_empty() || !policy.is_readable() {
                self.forbids.push(Rc::clone(&shared));
            }
            for principals in forbidden {
                self.forbids_of.entry(principals).or_default().push(Rc::clone(&shared));
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        principals: PrincipalMatcher,
        interval: Interval,
        by: Option<Principal>,
        value: Source,
    ) {
        if !interval.is_empty() {
            self.sources.entry(principals).or_default().push(RecordVersion { interval, by, value });
        }
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scope = match self {
            Self::KeyPolicy => return f.write_str("AWS key policy"),
            Self::Grant(grant) => return write!(f, "grant {}", grant.id),
            Self::Role(role, scope) => write!(f, "role {role}").map(|()| scope)?,
            Self::Permit(permit) => {
                write!(f, "policy {}", permit.policy.id()).map(|()| permit.policy.scope())?
            }
        };
        match scope {
            Scope::Cluster => f.write_str(" in the cluster"),
            Scope::Namespace(name) => write!(f, " in namespace {name}"),
            Scope::Key(..) => f.write_str(" on the key"),
        }
    }
}
