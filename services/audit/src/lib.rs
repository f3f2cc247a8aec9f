//! The audit log as a service: it is signed, witnessed, copied, searched, sent on and pruned here.
//!
//! Nothing here is on the way of a use. `decision` commits the records, `domain` makes the leaves, and
//! `raft-store` keeps them; if all of this crate stood still, uses would go on until the disks are full.

#![forbid(unsafe_code)]

mod checkpoints;
mod copies;
mod keys;
mod ledger;
pub mod messages;
mod metrics;
mod peer_protocol;
mod proofs;
mod prune;
mod reader;
mod retention;
mod search;
mod sinks;
mod summary;
mod tally;
#[cfg(test)]
mod tests;
mod upkeep;
mod witnesses;
mod witnessing;
mod workers;

pub use ledger::{AuditHandles, Ledger, Members, Options};
pub use metrics::METRICS;
pub use peer_protocol::LEDGER_PREFIX;
pub use prune::Prune;
pub use reader::Reader;
pub use search::{Found, Search};
