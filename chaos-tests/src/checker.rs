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
//! Each key has a time limit. Reaching it is inconclusive and does not count as a pass.

mod events;
mod model;
mod search;
mod verdict;

use std::fmt;
use std::time::{Duration, Instant};

use self::search::Search;
pub use self::verdict::Verdict;
use crate::history::{History, Operation};

/// The result of checking a history for linearizability.
#[derive(Debug, Default)]
pub struct LinearizabilityReport {
    pub keys: usize,
    pub operations: usize,
    pub longest: usize,
    pub violations: Vec<(String, Verdict)>,
    pub inconclusive: Vec<String>,
    pub took: Duration,
}

/// Checks the history for linearizability, spending at most `limit` on each key.
pub fn check(history: &History, limit: Duration) -> LinearizabilityReport {
    let start = Instant::now();
    let mut report = LinearizabilityReport::default();
    for (key, operations) in history.by_key() {
        report.keys += 1;
        report.operations += operations.len();
        report.longest = report.longest.max(operations.len());
        match check_key(&operations, limit) {
            Verdict::Linearizable => {}
            verdict @ Verdict::Violation { .. } => {
                report.violations.push((key.to_owned(), verdict));
            }
            Verdict::Inconclusive => report.inconclusive.push(key.to_owned()),
        }
    }
    report.took = start.elapsed();
    report
}

/// Checks one key's operations for linearizability, assuming that the key does not exist initially.
pub fn check_key(operations: &[&Operation], limit: Duration) -> Verdict {
    Search::new(operations).run(limit)
}

impl fmt::Display for LinearizabilityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} operations on {} keys (longest history {}): {} violations, {} inconclusive, {:.1?}",
            self.operations,
            self.keys,
            self.longest,
            self.violations.len(),
            self.inconclusive.len(),
            self.took
        )?;
        for (key, verdict) in &self.violations {
            write!(f, "\n  {key}: {verdict:?}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
