//! Namespaces (tenants), with their resource counts and quotas.

mod apply;
mod change;
mod count;
mod record_keys;
mod rules;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
