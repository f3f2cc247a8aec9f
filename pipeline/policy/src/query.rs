//! The complete input of an authorization decision.

use std::sync::Arc;

use cedar_policy_core::ast::{EntityUID, EntityUIDEntry, Request};
use cedar_policy_core::evaluator::Evaluator;
use cedar_policy_core::extensions::Extensions;
use model_types::{Effect, Right, Roles, ScopeLevel, TokenRole};

use crate::attributes::AttributeSet;
use crate::caller::Caller;
use crate::context::Context;
use crate::entities::RequestEntities;
use crate::resource::{KeyFacts, LEVELS, Resource};
use crate::rules::Rules;
use crate::statement::{EvaluationNeeds, Statement};
use crate::syntax::with_stack_for;

/// The input of an authorization decision: may this caller perform this action on this resource?
/// Roles and policies count only if they belong to the resource itself, or to the namespace or
/// cluster that contains it.
#[derive(Clone, Copy, Debug)]
pub struct AccessQuery<'a> {
    pub caller: &'a Caller,
    /// The roles bound directly to the caller: at cluster level, and in the resource's namespace.
    pub direct_roles: [Roles; 2],
    /// Whether the caller uses an emergency token from `recover-access`.
    pub is_recovery: bool,
    pub ownership: Ownership,
    pub right: Right,
    pub resource: Resource<'a>,
    /// The policies and group bindings of the cluster, the namespace and the key, in that order.
    pub rules: [Option<&'a Rules>; 3],
    pub context: Context<'a>,
}

/// Whether a caller with a registered certificate owns the key. This changes what their roles allow.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Ownership {
    /// The caller has another kind of credential, or the resource is not a key.
    Irrelevant,
    /// The caller's principal created or registered the key through KMIP.
    Owner,
    Other,
}

impl Ownership {
    /// Whether `role` grants `right` to a caller with this relation to the key.
    pub fn grants(self, role: TokenRole, right: Right) -> bool {
        match self {
            Self::Irrelevant => role.has(right),
            Self::Owner => role.has(right) || (role, right) == (TokenRole::User, Right::ExportKey),
            Self::Other => role.has(right) && !Self::is_needed_for(right),
        }
    }

    /// Whether the holder of a registered certificate must own a key to use `right` on it by role.
    pub(crate) fn is_needed_for(right: Right) -> bool {
        right.revokes() || right.has_effect(Effect::Destroy)
    }
}

impl<'a> AccessQuery<'a> {
    pub(crate) fn rules_at(&self, level: ScopeLevel) -> Option<&'a Rules> {
        self.rules[level as usize].filter(|_| level <= self.resource.level())
    }

    pub(crate) fn scopes(&self) -> impl Iterator<Item = (ScopeLevel, &'a Rules)> {
        LEVELS.into_iter().filter_map(|level| Some((level, self.rules_at(level)?)))
    }

    /// The same query under the key's former name, if another key has taken that name.
    pub(crate) fn under_former_name(&self) -> Option<Self> {
        let Resource::Key(namespace, key) = self.resource else { return None };
        let key = KeyFacts { name: key.former_name?, former_name: None, ..key };
        Some(Self { resource: Resource::Key(namespace, key), ..*self })
    }

    pub(crate) fn has_policies(&self) -> bool {
        self.scopes().any(|(_, rules)| !rules.policies().is_empty())
    }

    /// Whether this request can be permitted only by a policy attached to the target key, and not
    /// by roles or wider policies, because the key is marked `policy_only`.
    pub(crate) fn is_policy_only(&self) -> bool {
        self.resource.key().is_some_and(|key| key.is_policy_only)
            && !self.right.is_exempt_from_policy_only()
    }

    pub(crate) fn entities(&self, needs: EvaluationNeeds) -> RequestEntities {
        RequestEntities::new(self.caller, self.right, &self.resource, needs.actions)
    }

    pub(crate) fn request(&self, entities: &RequestEntities, wanted: AttributeSet) -> Request {
        let known = |uid: &Arc<EntityUID>| EntityUIDEntry::Known { euid: uid.clone(), loc: None };
        Request::new_unchecked(
            known(&entities.principal),
            known(&entities.action),
            known(&entities.resource),
            Some(self.context.to_cedar(self.caller, self.right, wanted)),
        )
    }

    /// Runs `work` with a Cedar evaluator that has the context attributes and stack space in
    /// `needs`.
    pub(crate) fn with_evaluator<T>(
        &self,
        entities: &RequestEntities,
        needs: EvaluationNeeds,
        work: impl FnOnce(&Evaluator<'_>) -> T,
    ) -> T {
        with_stack_for(needs.depth, || {
            let request = self.request(entities, needs.mentions);
            work(&Evaluator::new(request, &entities.entities, Extensions::all_available()))
        })
    }
}

impl Statement {
    /// Evaluates the statement's conditions, ignoring its principal, action and resource
    /// constraints. Returns `None` on an evaluation error.
    pub fn conditions_hold(&self, query: &AccessQuery<'_>) -> Option<bool> {
        if !self.is_conditional() {
            return Some(true);
        }
        if query.caller.has_unknown_groups() {
            let Some(caller) = self.worst_case(query.caller) else {
                return Some(self.effect() == crate::Effect::Forbid);
            };
            return self.conditions_hold(&AccessQuery { caller: &caller, ..*query });
        }
        let entities = query.entities(self.needs);
        query.with_evaluator(&entities, self.needs, |evaluator| self.evaluate(evaluator))
    }
}
