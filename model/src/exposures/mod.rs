//! Slots in other hands: what they could open, together with a copy of the log.

mod apply;
mod change;
mod mark;
pub(crate) mod place;
mod state;
pub(crate) mod view;

pub use change::{EvictLost, ExposureChange, RotateExposed};
pub use state::Exposure;
