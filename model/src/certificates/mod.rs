//! Certificate authorities (CAs) for callers, with their profiles, revocations and ACME accounts
//! (ADR 57). The cluster's own CA, which certifies its nodes, is in `authority`.

mod access;
mod acme;
mod apply;
mod change;
mod record_keys;
mod recovery;
mod state;
pub(crate) mod view;

pub use change::*;
pub use recovery::SavedCa;
pub use state::*;
