//! The Raft state machine and its key-value store. `model::apply` changes the records in log order.
//!
//! The store resembles an LSM tree with three levels: an immutable base snapshot, sorted runs in
//! sled with the changes since, and a memtable with the changes since the last run. Each new
//! snapshot becomes the base, and sled starts empty again.

mod chunk;
mod current;
mod damage;
mod divergence;
mod filter;
mod flusher;
mod freeze;
mod generation;
mod history;
mod journal;
mod layer;
mod layers_index;
mod log_size;
mod machine;
mod memtable;
mod merge;
mod open_generation;
mod overlay;
mod record_cache;
mod run;
mod scrub_pass;
mod snapshot_builder;
mod store;
mod view;

pub(crate) use damage::DamageMonitor;
pub use divergence::Digests;
pub(crate) use generation::{GenerationError, Generations};
pub(crate) use journal::Journal;
pub use journal::StateDelta;
pub(crate) use layer::Layer;
pub(crate) use log_size::LogSize;
pub(crate) use machine::{StateMachine, evaluate_batch};
pub(crate) use open_generation::OpenGeneration;
pub(crate) use overlay::Overlay;
#[cfg(test)]
pub(crate) use snapshot_builder::build;
pub use store::StateReader;
pub(crate) use store::StateStore;
pub use view::View;
pub(crate) use view::{FormatCheckError, scan_start};
