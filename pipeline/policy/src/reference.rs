//! The reference implementation: Cedar's full authorizer, run on all applicable policies and the
//! role templates.
//!
//! It is slow and exists to cross-check optimized and cached decisions. To stay independent, it
//! does not use this crate's constraint matching, attribute tracking or `TokenRole::has`, and it
//! determines separately which policies are in effect.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};

use cedar_policy_core::ast::{self, EntityUID, PolicyID, PolicySet, SlotId, Template};
use cedar_policy_core::authorizer::{AuthorizationError, Authorizer, Decision};
use cedar_policy_core::parser::parse_policyset;
use model_types::{Right, Roles, ScopeLevel, TokenRole};

use crate::attributes::AttributeSet;
use crate::entities::{EntityKind, RequestEntities, cluster, namespace_uid};
use crate::policy::Policy;
use crate::query::{AccessQuery, Ownership};
use crate::rules::PolicyMatch;
use crate::syntax::on_own_stack;
use crate::verdict::Verdict;

/// The built-in roles as Cedar templates.
pub const ROLES: &str = include_str!("roles.cedar");

/// The templates by their `@id`.
static TEMPLATES: LazyLock<HashMap<String, Arc<Template>>> = LazyLock::new(|| {
    let set = parse_policyset(ROLES).expect("the built-in role templates are valid");
    let with_id = |template: &Template| {
        let (_, id) = template.annotations().next().expect("every template has an id");
        (id.as_ref().to_owned(), Arc::new(template.clone()))
    };
    set.templates().map(with_id).collect()
});

/// The Cedar policies that determined an access decision. The map key is where a policy is attached
/// (cluster, namespace or key) and its position there. The flag is set if evaluating the policy
/// failed.
type DeterminingPolicies<'a> = BTreeMap<(ScopeLevel, usize), (&'a Arc<Policy>, bool)>;

/// Whether Cedar's full authorizer reaches the same decision as `verdict`, based on the same
/// policies.
pub(crate) fn agrees(query: &AccessQuery<'_>, verdict: &Verdict) -> bool {
    on_own_stack(|| {
        let all_actions = Right::ALL.iter().copied().collect();
        let entities =
            RequestEntities::new(query.caller, query.right, &query.resource, all_actions);
        let (is_permitted, permits) = authorize(query, &entities, ast::Effect::Permit);
        let (_, forbids) = authorize(query, &entities, ast::Effect::Forbid);
        verdict.is_allowed == (is_permitted && forbids.is_empty())
            && are_same(verdict.permits(), &permits)
            && are_same(verdict.forbids(), &forbids)
    })
}

fn are_same<'a>(
    actual: impl Iterator<Item = &'a PolicyMatch>,
    expected: &DeterminingPolicies<'_>,
) -> bool {
    let expected = expected.values().map(|(policy, erred)| (Arc::as_ptr(policy), *erred));
    actual.map(|item| (Arc::as_ptr(&item.policy), item.erred)).eq(expected)
}

/// Runs Cedar on either the `permit` or the `forbid` statements. They run separately because Cedar
/// does not report permits when a forbid applies.
fn authorize<'a>(
    query: &AccessQuery<'a>,
    entities: &RequestEntities,
    effect: ast::Effect,
) -> (bool, DeterminingPolicies<'a>) {
    let is_forbid = effect == ast::Effect::Forbid;
    let mut set = PolicySet::new();
    let mut owners = HashMap::new();
    let mut deciding = DeterminingPolicies::new();
    for (level, rules) in query.scopes() {
        let is_in_force = if is_forbid {
            !is_exempt(query, level)
        } else {
            level == ScopeLevel::Key || !query.is_policy_only()
        };
        for (index, policy) in rules.policies().iter().enumerate().filter(|_| is_in_force) {
            if is_forbid && policy.blocks(query.right) {
                deciding.insert((level, index), (policy, true));
            }
            for statement in policy.statements().iter().filter(|item| item.cedar.effect() == effect)
            {
                let id = PolicyID::from_string(owners.len().to_string());
                set.add(statement.cedar.new_id(id.clone())).expect("the id is new");
                owners.insert(id, ((level, index), policy));
            }
        }
    }
    let removes_key = query.right.revokes()
        || matches!(query.right, Right::ScheduleKeyDestruction | Right::ScheduleVersionDestruction);
    let ignores_roles =
        query.is_policy_only() || (query.ownership == Ownership::Other && removes_key);
    if !is_forbid && !ignores_roles {
        link_roles(query, entities, &mut set);
    }

    let request = query.request(entities, AttributeSet::WHOLE_CONTEXT);
    let response = Authorizer::new().is_authorized(request, &set, &entities.entities);
    for (index, policy) in response.diagnostics.reason.iter().filter_map(|id| owners.get(id)) {
        deciding.insert(*index, (policy, false));
    }
    for AuthorizationError::PolicyEvaluationError { id, .. } in &response.diagnostics.errors {
        if is_forbid && let Some((index, policy)) = owners.get(id) {
            deciding.insert(*index, (policy, true));
        }
    }
    (response.decision == Decision::Allow, deciding)
}

fn is_exempt(query: &AccessQuery<'_>, level: ScopeLevel) -> bool {
    let is_admin = |at: usize| {
        let bound = query.rules[at].iter().flat_map(|rules| &rules.groups);
        let own = bound.filter(|(group, _)| query.caller.groups().contains(group));
        let mut roles = own.map(|(_, roles)| roles).chain([&query.direct_roles[at]]);
        roles.any(|roles| roles.contains(TokenRole::Admin))
    };
    query.right.is_access_control() && (query.is_recovery || (0..level as usize).any(is_admin))
}

fn link_roles(query: &AccessQuery<'_>, entities: &RequestEntities, set: &mut PolicySet) {
    let mut links = 0;
    let mut link = |principal: EntityUID, roles: Roles, scope: &EntityUID| {
        let is_owner = query.ownership == Ownership::Owner && roles.contains(TokenRole::User);
        let templates = roles.iter().map(|role| format!("role.{role}"));
        for template in templates.chain(is_owner.then(|| "role.user.owner".to_owned())) {
            links += 1;
            let id = PolicyID::from_string(format!("binding {links}"));
            let slots =
                [(SlotId::principal(), principal.clone()), (SlotId::resource(), scope.clone())];
            let linked = Template::link(Arc::clone(&TEMPLATES[&template]), id, slots.into());
            set.add(linked.expect("a role has these two slots")).expect("the id is new");
        }
    };
    let scopes = [Some(cluster()), query.resource.namespace().map(namespace_uid)];
    for (at, scope) in scopes.iter().flatten().enumerate() {
        link(EntityUID::clone(&entities.principal), query.direct_roles[at], scope);
        for (group, roles) in query.rules[at].iter().flat_map(|rules| &rules.groups) {
            link(EntityKind::Group.uid(group), *roles, scope);
        }
    }
}
