//! Uses of keys, and other requests that change nothing: each is committed before its answer leaves.
//!
//! The leader decides on its own view, and names all that the decision rested on. `apply` compares that with
//! the state at the commit, so a use that stands behind a revocation in the log is never released.

mod anchor;
mod apply;
mod basis;
mod change;
mod count;
pub(crate) mod view;

pub use anchor::{Anchor, Anchored};
pub use basis::Basis;
pub use change::{Intent, Use, UseChange, Uses, Verdict, Verdicts, VersionUse};
pub use view::{Count, Usage};
