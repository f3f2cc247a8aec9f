//! The audit service signs, replicates, searches and prunes the audit log, and sends it to sinks
//! and witnesses.
//!
//! Cryptographic operations never wait for this crate: `pipeline` commits their audit records,
//! `model` builds the leaves, and `raft-store` stores them. If this service stalled, operations
//! would continue until the disks were full.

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
