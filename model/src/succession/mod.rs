//! Succession: a new cluster replaces an old one, starting from a backup or a surviving node.
//!
//! The keys carry over unchanged, but the membership does not. A [`SuccessionPlan`] describes the new
//! cluster, and [`create_successor`] computes the changes. A [`Succession`] record then identifies the
//! predecessor and tracks the rotation of every primary key version.

mod apply;
mod change;
mod evidence;
mod inherited;
mod notes;
mod pages;
pub(crate) mod record_keys;
mod state;
mod tombstones;
pub(crate) mod view;

pub use apply::{Successor, create_successor};
pub use change::{RotateSucceeded, SuccessionChange};
pub(crate) use evidence::SuccessionPoint;
pub use inherited::InheritedRecords;
pub use notes::{DroppedRecords, KeyReference, RepeatedRevocation, SuccessionNote};
pub(crate) use pages::{pages, pages_after};
pub use state::{
    CredentialHandling, MaterialId, SUCCESSION_FORMAT, Succession, SuccessionCause,
    SuccessionError, SuccessionPlan, Tombstone, TombstoneState, Tombstones,
};
