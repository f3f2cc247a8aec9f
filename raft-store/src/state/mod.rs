//! The Raft state machine and its key-value store. `model::apply` changes the records in log order.
//!
//! The store resembles an LSM tree with three levels: an immutable base snapshot, sorted runs in
//! sled with the changes since, and a memtable with the changes since the last run. Each new
//! snapshot becomes the base, and sled starts empty again.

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
