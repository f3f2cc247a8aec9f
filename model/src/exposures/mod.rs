//! Lost HSMs, and the key versions that an attacker could unwrap with such an HSM and a copy of the
//! Raft log.

mod apply;
mod change;
mod mark;
pub(crate) mod record_keys;
mod state;
pub(crate) mod view;

pub use change::{EvictLost, ExposureChange, RotateExposed};
pub use state::Exposure;
