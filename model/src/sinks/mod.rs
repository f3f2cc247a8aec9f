//! Audit sinks: external destinations for audit records, and their delivery positions. The audit
//! log itself is their only buffer.

mod apply;
mod change;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
