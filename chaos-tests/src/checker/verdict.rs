//! The result of the linearizability check for one key.

use crate::history::Operation;

/// Whether one key's history is linearizable.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    Linearizable,
    /// No order explains the observed responses. Start debugging at `stuck_at`, the operation that
    /// the longest partial order could not include.
    Violation {
        placed: usize,
        of: usize,
        stuck_at: Box<Operation>,
    },
    /// The search reached its time limit.
    Inconclusive,
}
