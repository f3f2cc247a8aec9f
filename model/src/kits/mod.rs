//! Recovery kits: offline key pairs for disaster recovery. Every KEK is escrowed, meaning that a
//! copy is stored wrapped to each kit's public key.
//!
//! As with members, a record in the replicated state is not enough to make a kit trusted. Operators
//! sign a statement about it, which each node verifies before wrapping a KEK for the kit.

mod apply;
mod change;
pub(crate) mod record_keys;
mod state;
pub(crate) mod view;

pub use change::{DropKit, KitChange, PinKit};
pub use state::Kit;
