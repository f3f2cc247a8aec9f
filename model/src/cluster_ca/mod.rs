//! The cluster's CA for client-facing certificates.

mod apply;
mod change;
pub(crate) mod record_keys;
mod state;
pub(crate) mod view;

pub use change::{AdvanceAuthority, ClusterCaChange, DropFormerAuthority, RotateAuthority};
pub use state::{ClusterCa, FormerClusterCa, NextClusterCa};
