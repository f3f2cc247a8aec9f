//! Issuers: the identity providers and CAs whose credentials the cluster accepts.
//!
//! Their keys are replicated state, so all nodes verify credentials identically, and removing a key
//! takes effect like any other revocation.

mod apply;
mod change;
mod record_keys;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
