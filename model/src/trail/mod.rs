//! The audit trail as the state knows it: the head of its tree, its checkpoints, and what is kept of it.
//!
//! The leaves themselves are no records: `apply` returns them, and the replica keeps them in files. Equal
//! states therefore prove equal audit logs.

mod append;
mod apply;
mod change;
mod describe;
pub(crate) mod place;
mod prune;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
