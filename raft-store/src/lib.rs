//! Consensus and the replicated state behind one facade, [`Replica`].
//!
//! A replica runs openraft on our own log ([`wal`]). The log is the authority: state = snapshot +
//! log. sled only caches what changed since the snapshot. Every start checks the snapshot and sled
//! against a keyed digest of all records, and rebuilds the state if they do not match.
//!
//! ```text
//! dir/  LOCK  node.json  doubt.json (while there is one)
//!       log/        the log, the vote, the markers            (crate wal)
//!       state/      CURRENT  OPENING  gen-<n>/                 (sled, one generation in use)
//!       snapshots/  <index>-<term>.snapshot                    (two, and the one below the state)
//!       audit/      the leaves of the audit log                (or on a disk of its own)
//!       quarantine/ damaged files, kept for a person to look at
//! ```
//!
//! Its futures are boxed: an `async fn` is compiled by every crate that polls it, with all of openraft that it
//! awaits.
//!
//! Deliberately not here: what the records mean (`domain`), unwrapping anything (this crate cannot
//! name `crypto` or `hsm`), HTTP, clocks, and retries of proposals whose outcome is unknown.

#![forbid(unsafe_code)]

pub mod archive;
mod audit_files;
pub mod backup;
mod codec;
mod completion;
mod config;
mod credibility;
mod damage;
mod digest;
mod disbelief;
mod disk_budget;
mod doubt;
mod durable_state;
mod error;
mod fatal;
mod files;
mod handler;
mod heartbeats;
mod housekeeping;
mod inquiry;
mod leader_contact;
mod leader_watch;
mod leaves;
mod log_store;
mod messages;
mod metrics;
mod network;
mod note;
mod piggyback;
mod promises;
mod raft;
mod readiness;
mod recovered;
mod recovery;
mod replica;
mod runtime;
mod scrub;
mod seed;
mod snapshots;
mod state;
mod status;
mod subscribers;
mod successor;
mod survivor;
#[cfg(test)]
mod tests;
mod types;

pub use audit_files::{AuditFiles, Stretches, seed_leaves};
pub use config::{Addresses, Config};
pub use disk_budget::{AuditRoom, DiskSpace, FreeSpace, Storage, StorageState};
pub use doubt::Doubt;
pub use error::{
    BarrierError, MembershipError, OpenError, ProposeError, SnapshotError, TransferError,
};
pub use handler::Handler;
pub use leaves::{Stretch, Unheld};
pub use metrics::METRICS;
pub use recovered::Recovered;
pub use recovery::{RecoveryPath, RecoveryReport};
pub use replica::{Committed, Replica};
pub use seed::{Seeded, seed_replica};
pub use state::{State, View};
pub use status::{Role, StateDigest, Status};
pub use subscribers::Subscriber;
pub use survivor::Survivor;
