//! Policies, as text. Nothing here reads Cedar, so another version of it can not make replicas differ.

mod apply;
mod change;
mod place;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
