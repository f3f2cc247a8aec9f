//! Linearizability checker. For each key, it searches for an order of operations that respects real
//! time and in which a sequential model of the key gives every observed response. It uses Wing &
//! Gong's search with Lowe's memoization.
//!
//! These rules keep the search fast:
//!
//! - A read with an unknown outcome is dropped, because it constrains nothing.
//! - A write with an unknown outcome may take effect at any time after its call, or never.
//! - A read that matches the current state and may come next is linearized without branching,
//!   because that cannot affect other operations.
//! - Errors unrelated to the key (`no_leader`, `rate_limited`, ...) had no effect and are dropped.
//!
//! Each key has a memory budget, so the verdict does not depend on the machine's speed. Exceeding
//! the budget is inconclusive and does not count as a pass.

mod events;
mod explanation;
mod model;
mod search;

use std::num::NonZero;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use self::search::Search;
use super::{Check, CheckResult, Violation};
use crate::history::{History, Operation};
use crate::units::count;

/// Roughly how much memory the search for one key may use to remember explored states.
const BUDGET_BYTES: usize = 256 << 20;

/// Whether one key's history is linearizable.
#[derive(Clone, Debug)]
pub enum KeyVerdict {
    Linearizable,
    Violation(Violation),
    /// The search exceeded its budget.
    Inconclusive,
}

/// Checks every key of the history for linearizability (P1), on all cores.
pub fn check(history: &History) -> CheckResult {
    check_within(history, BUDGET_BYTES)
}

/// Checks one key's operations for linearizability, assuming that the key does not exist initially.
pub fn check_key(operations: &[&Operation]) -> KeyVerdict {
    Search::new(operations).run(BUDGET_BYTES)
}

fn check_within(history: &History, budget_bytes: usize) -> CheckResult {
    let keys: Vec<_> = history.by_key().into_values().map(|key| (key, OnceLock::new())).collect();
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                while let Some((key, verdict)) = keys.get(next.fetch_add(1, Ordering::Relaxed)) {
                    verdict.get_or_init(|| Search::new(key).run(budget_bytes));
                }
            });
        }
    });
    let operations = keys.iter().flat_map(|(key, _)| key);
    let has_evidence = operations.clone().any(|it| !it.outcome.is_failure());
    let summary = format!("{} operations on {} keys", count(operations.count()), count(keys.len()));
    let mut violations = Vec::new();
    let mut undecided = 0;
    for (_, verdict) in keys {
        match verdict.into_inner() {
            Some(KeyVerdict::Linearizable) => {}
            Some(KeyVerdict::Violation(violation)) => violations.push(violation),
            Some(KeyVerdict::Inconclusive) | None => undecided += 1,
        }
    }
    if violations.is_empty() && undecided > 0 {
        let reason = format!("{summary}; the search gave up on {} keys", count(undecided));
        return CheckResult::inconclusive(Check::Linearizability, reason);
    }
    if !has_evidence {
        return CheckResult::inconclusive(Check::Linearizability, "no operation completed".into());
    }
    CheckResult::new(Check::Linearizability, summary, violations)
}

#[cfg(test)]
mod tests;
