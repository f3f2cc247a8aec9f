//! Audit sinks: external destinations for audit records. There is no delivery queue: each sink only
//! stores how far into the audit log delivery has progressed.

mod apply;
mod change;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
