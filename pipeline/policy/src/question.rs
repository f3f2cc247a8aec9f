//! All that a decision rests on.

use std::sync::Arc;

use cedar_policy_core::ast::{EntityUID, EntityUIDEntry, Request};
use cedar_policy_core::evaluator::Evaluator;
use cedar_policy_core::extensions::Extensions;
use model_types::{Level, Right, Roles};

use crate::caller::Caller;
use crate::context::Context;
use crate::entities::World;
use crate::mentions::Mentions;
use crate::resource::{LEVELS, Resource};
use crate::rules::Rules;
use crate::statement::{Needs, Statement};
use crate::syntax::with_stack_for;

/// Roles and rules of a scope that the resource is not in are ignored.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    pub caller: &'a Caller,
    /// By the caller's own bindings: at the cluster, and in the resource's namespace.
    pub held: [Roles; 2],
    /// The credential is that of `recover-access`.
    pub is_recovery: bool,
    pub right: Right,
    pub resource: Resource<'a>,
    /// Of the cluster, the namespace and the key.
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

    /// Whether only the key's own policies can permit it.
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

    /// Lends an evaluator that is good for conditions with these needs.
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
    /// Whether its conditions hold, whatever its heads say; `None` if they err.
    pub fn holds(&self, question: &Question<'_>) -> Option<bool> {
        if !self.is_conditional() {
            return Some(true);
        }
        let world = question.world(self.needs);
        question.evaluating(&world, self.needs, |evaluator| self.evaluate(evaluator))
    }
}
