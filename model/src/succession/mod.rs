//! A cluster that takes the place of another one: made from a backup, or from a surviving node.
//!
//! The keys go on, byte for byte; who may take part does not. [`Plan`] says what is new, [`succeed`]
//! makes the changes, and the record [`Succession`] stays behind: it says what was succeeded and when,
//! and drives what follows, the rotation of every primary version.

mod apply;
mod change;
mod pages;
pub(crate) mod place;
mod state;
mod tombstones;
pub(crate) mod view;

pub use apply::succeed;
pub use change::{RotateSucceeded, SuccessionChange};
pub use state::{
    Callers, Cause, Forbidden, NoSuccession, Plan, SUCCESSION_FORMAT, Succession, Tombstone,
    Tombstones,
};
