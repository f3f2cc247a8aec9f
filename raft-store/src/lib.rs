//! Raft consensus and storage for the replicated state. The entry point is [`Replica`].
//!
//! A replica runs openraft on a write-ahead log ([`wal`]). The snapshot and the log are the source
//! of truth; sled only caches changes since the snapshot. Every chunk of records is checked
//! against an authenticated index before use, and the state is rebuilt on a mismatch.
//!
//! ```text
//! dir/  LOCK  node.json  doubt.json (while the node is fenced)
//!       DIVERGED    and other markers, which a healthy node does not have
//!       log/        the log, the vote, the markers            (crate wal)
//!       state/      CURRENT  OPENING  gen-<n>/                 (sled, one generation in use)
//!                   VERIFY  <n>-<index>.index
//!       snapshots/  <index>-<term>.snapshot                    (newest two, and the state's base)
//!                   <index>-<term>.index
//!       audit/      the leaves of the audit log                (or on a disk of its own)
//!       quarantine/ corrupt files, kept for an operator to inspect
//! ```
//!
//! Public methods return boxed futures to save compile time: every crate that polls an `async fn`
//! compiles it again, including the openraft code it awaits.
//!
//! This crate does not interpret records (see `model`), unwrap keys (it does not depend on `crypto`
//! or `hsm`), serve HTTP, keep the cluster's clock, or retry proposals whose outcome is unknown.

#![forbid(unsafe_code)]

pub mod archive;
mod archive_progress;
mod audit_files;
pub mod backup;
mod config;
mod consensus;
mod disk_budget;
mod error;
mod fatal;
mod fencing;
mod leaves;
mod metrics;
mod recovery;
mod replica;
mod restore;
mod snapshots;
mod startup;
mod state;
mod status;
mod storage;
mod subscribers;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod types;

pub use archive_progress::ArchiveProgress;
pub use audit_files::{AuditFiles, LeafBatches, seed_leaves};
pub use config::{AddressBook, Config};
pub use consensus::handler::RaftHandler;
pub use disk_budget::{AuditCapacity, DiskSpace, DiskStatus, FreeSpace, StorageState};
pub use error::{
    BarrierError, MembershipError, OpenError, ProposeError, SnapshotError, TransferError,
};
pub use fencing::fence::FenceReason;
pub use leaves::{LeafBatch, LeafError};
pub use metrics::METRICS;
pub use recovery::{RecoveryPath, RecoveryReport};
pub use replica::{CommittedCommand, PurgeError, Replica};
pub use restore::seed::{SeedSummary, seed_replica};
pub use restore::survivor::SurvivingReplica;
pub use startup::RecoveredReplica;
pub use state::{Digests, StateReader, View};
pub use status::{ReplicaStatus, Role, SnapshotProgress, StateDigest};
pub use storage::marker::Marker;
pub use subscribers::Subscriber;
