//! The audit log as a service: it is signed, copied, searched and pruned here.
//!
//! Nothing here is on the way of a use. `decision` commits the records, `domain` makes the leaves, and
//! `raft-store` keeps them; if all of this crate stood still, uses would go on until the disks are full.

#![forbid(unsafe_code)]

mod checkpoints;
mod copies;
mod keys;
mod ledger;
mod messages;
mod metrics;
mod proofs;
mod reader;
mod retention;
mod search;
mod summary;
mod tally;
mod upkeep;

pub use ledger::{Ledger, Members};
pub use messages::LEDGER_PREFIX;
pub use metrics::METRICS;
pub use reader::Reader;
pub use search::{Found, Search};
