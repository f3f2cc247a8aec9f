//! The complete input of an authorization decision.

use std::sync::Arc;

use cedar_policy_core::ast::{EntityUID, EntityUIDEntry, Request};
use cedar_policy_core::evaluator::Evaluator;
use cedar_policy_core::extensions::Extensions;
use model_types::{Level, Right, Roles};

use crate::attributes::Mentions;
use crate::caller::Caller;
use crate::context::Context;
use crate::entities::World;
use crate::resource::{LEVELS, Resource};
use crate::rules::Rules;
use crate::statement::{Needs, Statement};
use crate::syntax::with_stack_for;

/// Asks whether a caller may perform an action on a resource. Roles and rules of scopes that do not
/// contain the resource are ignored.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    pub caller: &'a Caller,
    /// The roles bound directly to the caller: at cluster level, and in the resource's namespace.
    pub held: [Roles; 2],
    /// Whether the caller uses an emergency token from `recover-access`.
    pub is_recovery: bool,
    pub right: Right,
    pub resource: Resource<'a>,
    /// The policies and group bindings of the cluster, the namespace and the key, in that order.
    pub rules: [Option<&'a Rules>; 3],
    pub context: Context<'a>,
}

impl<'a> Question<'a> {
    pub(crate) fn rules_at(&self, level: Level) -> Option<&'a Rules> {
        self.rules[level as usize].filter(|_| level <= self.resource.level())
    }

    pub(crate) fn scopes(&self) -> impl Iterator<Item = (Level, &'a Rules)> {
        LEVELS.into_iter().filter_map(|level| Some((level, self.rules_at(level)?)))
    }

    pub(crate) fn has_policies(&self) -> bool {
        self.scopes().any(|(_, rules)| !rules.policies().is_empty())
    }

    /// Whether only the key's own policies can permit this request.
    pub(crate) fn is_policy_only(&self) -> bool {
        self.resource.key().is_some_and(|key| key.is_policy_only)
            && !self.right.outlasts_policy_only()
    }

    pub(crate) fn world(&self, needs: Needs) -> World {
        World::new(self.caller, self.right, &self.resource, needs.actions)
    }

    pub(crate) fn request(&self, world: &World, wanted: Mentions) -> Request {
        let known = |uid: &Arc<EntityUID>| EntityUIDEntry::Known { euid: uid.clone(), loc: None };
        Request::new_unchecked(
            known(&world.principal),
            known(&world.action),
            known(&world.resource),
            Some(self.context.record(self.caller, self.right, wanted)),
        )
    }

    /// Runs `work` with a Cedar evaluator that has the context attributes and stack space in
    /// `needs`.
    pub(crate) fn evaluating<T>(
        &self,
        world: &World,
        needs: Needs,
        work: impl FnOnce(&Evaluator<'_>) -> T,
    ) -> T {
        with_stack_for(needs.depth, || {
            let request = self.request(world, needs.mentions);
            work(&Evaluator::new(request, &world.entities, Extensions::all_available()))
        })
    }
}

impl Statement {
    /// Evaluates the statement's conditions, ignoring its principal, action and resource
    /// constraints. Returns `None` on an evaluation error.
    pub fn holds(&self, question: &Question<'_>) -> Option<bool> {
        if !self.is_conditional() {
            return Some(true);
        }
        let world = question.world(self.needs);
        question.evaluating(&world, self.needs, |evaluator| self.evaluate(evaluator))
    }
}
