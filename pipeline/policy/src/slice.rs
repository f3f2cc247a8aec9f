//! Selects and evaluates the *slice*: the statements whose principal, action and resource
//! constraints match a request.

use std::sync::Arc;

use model_types::ScopeLevel;

use crate::entities::RequestEntities;
use crate::query::AccessQuery;
use crate::rules::MatchKind;
use crate::statement::{Effect, EvaluationNeeds, Statement};
use crate::verdict::{MatchEntry, MatchSet, Verdict};

/// Authorizes a request without using the decision cache.
pub fn decide(query: &AccessQuery<'_>) -> Verdict {
    decide_by_cedar(query).with_former_name(query).with_key_policy(query)
}

/// Authorizes a request by roles and Cedar policies alone, without using the decision cache.
pub(crate) fn decide_by_cedar(query: &AccessQuery<'_>) -> Verdict {
    if !query.has_policies() {
        return Verdict::by_roles(query);
    }
    let slice = Slice::new(query, |_| true);
    let entities = || Arc::new(query.entities(slice.needs));
    let outcome = slice.evaluate(query, &unconditional_matches(query), entities);
    Verdict::new(query, Some(Arc::new(outcome)), slice.needs.mentions, slice.len())
}

/// Returns the policies that apply to a request without running Cedar's evaluator: those with a
/// matching statement that has no conditions, and those that deny because they cannot be parsed.
pub(crate) fn unconditional_matches(query: &AccessQuery<'_>) -> MatchSet {
    let mut entries = Vec::new();
    let mut erred = 0;
    for (level, rules) in query.scopes() {
        for (policy, item) in rules.policies().iter().enumerate() {
            if item.blocks(query.right) {
                entries.push(MatchEntry { level, policy, kind: MatchKind::Fails });
                erred += 1;
            }
            let plain = item.statements().iter().filter(|item| !item.is_conditional());
            let applying = plain.filter(|statement| heads_match(statement, query));
            entries.extend(applying.map(|statement| MatchEntry {
                level,
                policy,
                kind: match_kind(statement),
            }));
        }
    }
    MatchSet::new(entries, erred)
}

/// The Cedar statements whose principal, action and resource match a request, and whose conditions
/// must still be evaluated. They are stored as indexes into the policy lists, and are valid only
/// while those lists are unchanged.
#[derive(Debug)]
pub(crate) struct Slice {
    statements: Vec<StatementIndex>,
    pub(crate) needs: EvaluationNeeds,
}

#[derive(Clone, Copy, Debug)]
struct StatementIndex {
    level: ScopeLevel,
    policy: usize,
    statement: usize,
}

impl Slice {
    pub(crate) fn new(query: &AccessQuery<'_>, is_wanted: impl Fn(&Statement) -> bool) -> Self {
        let mut statements = Vec::new();
        let mut needs = EvaluationNeeds::default();
        for (level, rules) in query.scopes() {
            for (policy, item) in rules.policies().iter().enumerate() {
                for (statement, item) in item.statements().iter().enumerate() {
                    if item.is_conditional() && heads_match(item, query) && is_wanted(item) {
                        statements.push(StatementIndex { level, policy, statement });
                        needs = needs.union(item.needs);
                    }
                }
            }
        }
        Self { statements, needs }
    }

    pub(crate) fn len(&self) -> u32 {
        self.statements.len().try_into().unwrap_or(u32::MAX)
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.statements.capacity() * size_of::<StatementIndex>()
    }

    /// Evaluates the conditions of these Cedar statements. Returns the policies that apply to the
    /// request, including those already listed in `known`.
    pub(crate) fn evaluate(
        &self,
        query: &AccessQuery<'_>,
        known: &MatchSet,
        entities: impl FnOnce() -> Arc<RequestEntities>,
    ) -> MatchSet {
        let mut entries = known.entries.clone();
        let mut erred = known.erred;
        if self.statements.is_empty() {
            return MatchSet::new(entries, erred);
        }
        query.with_evaluator(&entities(), self.needs, |evaluator| {
            for &StatementIndex { level, policy, statement } in &self.statements {
                let rules = query.rules_at(level).expect("the slice was made of these rules");
                let statement = &rules.policies()[policy].statements()[statement];
                let holds = if query.caller.has_unknown_groups() && statement.names_group() {
                    statement.conditions_hold(query)
                } else {
                    statement.evaluate(evaluator)
                };
                match holds {
                    Some(true) => {
                        entries.push(MatchEntry { level, policy, kind: match_kind(statement) });
                    }
                    Some(false) => {}
                    None => {
                        erred += 1;
                        // Fail closed. Standard Cedar would skip a `forbid` that fails to evaluate,
                        // and so allow the request.
                        if statement.effect() == Effect::Forbid {
                            entries.push(MatchEntry { level, policy, kind: MatchKind::Fails });
                        }
                    }
                }
            }
        });
        MatchSet::new(entries, erred)
    }
}

pub(crate) fn heads_match(statement: &Statement, query: &AccessQuery<'_>) -> bool {
    statement.matches_action(query.right)
        && statement.matches_resource(&query.resource)
        && statement.matches_principal(query.caller)
}

pub(crate) fn match_kind(statement: &Statement) -> MatchKind {
    match statement.effect() {
        Effect::Permit => MatchKind::Permits,
        Effect::Forbid => MatchKind::Forbids,
    }
}
