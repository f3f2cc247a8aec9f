//! Issuers: those who vouch for callers. Their keys are state, so every node verifies alike, and taking one
//! out is a revocation like any other.

mod apply;
mod change;
mod place;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
