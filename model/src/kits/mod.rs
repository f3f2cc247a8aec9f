//! Recovery kits: to whom every epoch of the KEK is wrapped besides the members.
//!
//! A kit is a public key whose private half is kept offline, by people. As with members, the state
//! alone can not introduce one: operators sign a statement about it, and every node verifies that
//! before it wraps anything to it.

mod apply;
mod change;
pub(crate) mod place;
mod state;
pub(crate) mod view;

pub use change::{DropKit, KitChange, PinKit};
pub use state::Kit;
