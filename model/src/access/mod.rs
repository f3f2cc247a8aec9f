//! Access control state: tokens, sessions, machine identities and role bindings.

mod apply;
mod begin;
mod bindings;
mod change;
mod describe;
mod first_token;
mod issue;
mod lapse;
mod machines;
pub(crate) mod place;
mod principals;
mod state;
mod tokens;
pub(crate) mod view;

pub use change::*;
pub use state::*;
