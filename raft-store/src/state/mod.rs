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
mod log_size;
mod machine;
mod memtable;
mod merge;
mod open_generation;
mod overlay;
mod read_check;
mod run;
mod scrub_pass;
mod snapshot_builder;
mod store;
mod view;

pub(crate) use generation::{Generations, Unopened};
pub(crate) use log_size::LogWeight;
pub(crate) use machine::{StateMachine, decide};
pub(crate) use open_generation::Loaded;
pub(crate) use overlay::Overlay;
#[cfg(test)]
pub(crate) use snapshot_builder::build;
pub use store::State;
pub(crate) use store::Store;
pub(crate) use view::Unreadable;
pub use view::View;
