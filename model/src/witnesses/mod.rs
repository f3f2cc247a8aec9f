//! Witnesses outside of the cluster (c2sp.org/tlog-witness), and the last checkpoint that each cosigned.

mod apply;
mod change;
mod state;
pub(crate) mod view;

pub use change::*;
pub use state::*;
