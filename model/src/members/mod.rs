//! Members, and the operators who admit them.

mod apply;
mod change;
mod operators;
pub(crate) mod place;
mod state;
mod survives;
pub(crate) mod view;

pub use change::{MemberChange, MoveMember, RotateOperators, SetStanding};
pub use state::{Member, Standing};
pub use survives::{Survives, Voter, survives};
