//! The state machine: records changed by `model::apply` in the order of the log.
//!
//! Three layers hold them: a snapshot, which is never written to; runs in sled, with what changed
//! since the snapshot; and memory, with what changed since the last run. Each new snapshot replaces
//! the one below, and sled starts again empty.

mod chunk;
mod current;
mod filter;
mod flusher;
mod freeze;
mod generation;
mod layer;
mod loaded;
mod log_weight;
mod machine;
mod merge;
mod overlay;
mod pass;
mod read_check;
mod recent;
mod run;
mod snapshot_builder;
mod store;
mod view;

pub(crate) use generation::{Generations, Unopened};
pub(crate) use loaded::Loaded;
pub(crate) use log_weight::LogWeight;
pub(crate) use machine::{StateMachine, decide};
pub(crate) use overlay::Overlay;
#[cfg(test)]
pub(crate) use snapshot_builder::build;
pub use store::State;
pub(crate) use store::Store;
pub(crate) use view::Unreadable;
pub use view::View;
