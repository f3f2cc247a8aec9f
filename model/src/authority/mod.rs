//! The cluster's CA for client-facing certificates.

mod apply;
mod change;
pub(crate) mod place;
mod state;
pub(crate) mod view;

pub use change::{AdvanceAuthority, AuthorityChange, DropFormerAuthority, RotateAuthority};
pub use state::{Authority, FormerAuthority, NextAuthority};
