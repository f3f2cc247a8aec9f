//! The cluster's CA for client-facing certificates.

mod apply;
mod change;
pub(crate) mod record_keys;
mod state;
pub(crate) mod view;

pub use change::{AdvanceAuthority, AuthorityChange, DropFormerAuthority, RotateAuthority};
pub use state::{Authority, FormerAuthority, NextAuthority};
