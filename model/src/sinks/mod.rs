//! Sinks: where the leaves of the audit log are sent, and how far each has got. The log is their only spool.

mod apply;
mod change;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
