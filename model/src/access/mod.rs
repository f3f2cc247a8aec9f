//! Access control state: tokens, sessions, machine identities, client certificates and role bindings.

mod apply;
mod audit_details;
mod bindings;
mod certificates;
mod change;
mod expiry;
mod first_token;
mod init;
mod issue;
mod machines;
mod principals;
pub(crate) mod record_keys;
mod state;
mod tokens;
pub(crate) mod view;

pub use change::*;
pub use state::*;
