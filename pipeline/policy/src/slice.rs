//! Selects and evaluates the *slice*: the statements whose principal, action and resource
//! constraints match a request.

use std::sync::Arc;

use model_types::Level;

use crate::entities::World;
use crate::query::Question;
use crate::rules::Way;
use crate::statement::{Effect, Needs, Statement};
use crate::verdict::{Found, Outcome, Verdict};

/// Authorizes a request without using the decision cache.
pub fn decide(question: &Question<'_>) -> Verdict {
    if !question.has_policies() {
        return Verdict::by_roles(question);
    }
    let slice = Slice::new(question, |_| true);
    let world = || Arc::new(question.world(slice.needs));
    let outcome = slice.evaluate(question, &settled(question), world);
    Verdict::new(question, Some(Arc::new(outcome)), slice.needs.mentions, slice.len())
}

/// Returns the policy matches that need no Cedar evaluation: unconditional statements and
/// unparsable policies.
pub(crate) fn settled(question: &Question<'_>) -> Outcome {
    let (mut found, mut erred) = (Vec::new(), 0);
    for (level, rules) in question.scopes() {
        for (policy, one) in rules.policies().iter().enumerate() {
            if one.blocks(question.right) {
                found.push(Found { level, policy, way: Way::Errs });
                erred += 1;
            }
            let plain = one.statements().iter().filter(|one| !one.is_conditional());
            let applying = plain.filter(|statement| heads_match(statement, question));
            found.extend(applying.map(|statement| Found { level, policy, way: way(statement) }));
        }
    }
    Outcome::new(found, erred)
}

/// The conditional statements whose principal, action and resource match a request. It stores
/// indexes, so it is only valid for rules with the same digests.
#[derive(Debug)]
pub(crate) struct Slice {
    places: Vec<Place>,
    pub(crate) needs: Needs,
}

#[derive(Clone, Copy, Debug)]
struct Place {
    level: Level,
    policy: usize,
    statement: usize,
}

impl Slice {
    pub(crate) fn new(question: &Question<'_>, is_wanted: impl Fn(&Statement) -> bool) -> Self {
        let (mut places, mut needs) = (Vec::new(), Needs::default());
        for (level, rules) in question.scopes() {
            for (policy, one) in rules.policies().iter().enumerate() {
                for (statement, one) in one.statements().iter().enumerate() {
                    if one.is_conditional() && heads_match(one, question) && is_wanted(one) {
                        places.push(Place { level, policy, statement });
                        needs = needs.union(one.needs);
                    }
                }
            }
        }
        Self { places, needs }
    }

    pub(crate) fn len(&self) -> u32 {
        self.places.len().try_into().unwrap_or(u32::MAX)
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.places.capacity() * size_of::<Place>()
    }

    /// Evaluates the selected statements and returns their matches together with those in `known`.
    pub(crate) fn evaluate(
        &self,
        question: &Question<'_>,
        known: &Outcome,
        world: impl FnOnce() -> Arc<World>,
    ) -> Outcome {
        let (mut found, mut erred) = (known.found.clone(), known.erred);
        if self.places.is_empty() {
            return Outcome::new(found, erred);
        }
        question.evaluating(&world(), self.needs, |evaluator| {
            for &Place { level, policy, statement } in &self.places {
                let rules = question.rules_at(level).expect("the slice was made of these rules");
                let statement = &rules.policies()[policy].statements()[statement];
                match statement.evaluate(evaluator) {
                    Some(true) => found.push(Found { level, policy, way: way(statement) }),
                    Some(false) => {}
                    None => {
                        erred += 1;
                        // Fail closed. Standard Cedar would skip a `forbid` that fails to evaluate,
                        // and so allow the request.
                        if statement.effect() == Effect::Forbid {
                            found.push(Found { level, policy, way: Way::Errs });
                        }
                    }
                }
            }
        });
        Outcome::new(found, erred)
    }
}

fn heads_match(statement: &Statement, question: &Question<'_>) -> bool {
    statement.has(question.right)
        && statement.is_on(&question.resource)
        && statement.is_about(question.caller)
}

fn way(statement: &Statement) -> Way {
    match statement.effect() {
        Effect::Permit => Way::Permits,
        Effect::Forbid => Way::Forbids,
    }
}
