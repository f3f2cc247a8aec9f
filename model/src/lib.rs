//! The replicated state machine: the cluster's state and the pure function that changes it.
//!
//! [`apply`] runs a [`Command`] against the [`Records`]. It returns the [`Effects`] to store, and a
//! [`Receipt`] or a [`Reject`]. Each entity has a folder with its records, changes, apply logic and
//! queries; `machine` ties them together.
//!
//! This crate never reads a clock, generates randomness, calls an HSM or unwraps a key. The
//! proposer chooses ids, times and wrapped bytes and includes them in the command.
#![forbid(unsafe_code)]

mod access;
mod approvals;
mod audit;
mod backups;
mod certificates;
mod cluster;
mod cluster_ca;
mod effects;
mod exposures;
mod history;
mod issuers;
mod joins;
mod kek;
mod keys;
mod kits;
mod lifetimes;
mod machine;
mod members;
mod namespaces;
mod operations;
mod policies;
mod sinks;
mod succession;
#[cfg(test)]
mod tests;
mod witnesses;

pub use access::*;
pub use approvals::*;
pub use audit::*;
pub use backups::*;
pub use certificates::*;
pub use cluster::*;
pub use cluster_ca::*;
pub use effects::ChangeEffects;
pub use exposures::*;
pub use history::{HistoryStart, Interval, Moment, PastRecords, RecordVersion};
pub use issuers::*;
pub use joins::*;
pub use kek::*;
pub use keys::*;
pub use kits::*;
pub use lifetimes::{CredentialLifetime, EXPIRY_NOTICE_MAX, LifetimeKind, LifetimePage};
pub use machine::*;
pub use members::*;
pub use namespaces::*;
pub use operations::*;
pub use policies::*;
pub use sinks::*;
pub use succession::*;
pub use witnesses::*;

/// Read-only queries on a consistent view of the replicated state.
pub mod view {
    pub use crate::access::sources::access_scopes;
    pub use crate::access::view::*;
    pub use crate::approvals::view::*;
    pub use crate::audit::view::*;
    pub use crate::backups::view::*;
    pub use crate::certificates::view::*;
    pub use crate::cluster::migration::next_migration_step;
    pub use crate::cluster::view::*;
    pub use crate::cluster_ca::view::*;
    pub use crate::exposures::view::*;
    pub use crate::history::{ca_history_start, history_start};
    pub use crate::issuers::view::*;
    pub use crate::joins::secrets::revoked_bootstrap_keys;
    pub use crate::joins::view::*;
    pub use crate::kek::view::*;
    pub use crate::keys::follow_up::key_follow_up;
    pub use crate::keys::link::{key_link, linked_versions};
    pub use crate::keys::recovery::key_recoveries;
    pub use crate::keys::view::*;
    pub use crate::keys::waiting_period::{
        blocked_uses, destruction_after, expiry_waiting_period, key_as_of, keys_with_dates,
    };
    pub use crate::kits::view::*;
    pub use crate::machine::{idempotent_result, was_applied};
    pub use crate::members::view::*;
    pub use crate::namespaces::view::*;
    pub use crate::operations::raw_gcm::keys_near_gcm_limit;
    pub use crate::operations::view::{key_usage, may_encrypt_again, usage};
    pub use crate::policies::view::*;
    pub use crate::sinks::view::{sink, sinks};
    pub use crate::succession::view::*;
    pub use crate::witnesses::view::witnesses;
}

/// Builds the storage key of each kind of record.
pub(crate) mod at {
    pub(crate) use crate::access::record_keys::*;
    pub(crate) use crate::audit::record_keys::*;
    pub(crate) use crate::cluster::record_keys::*;
    pub(crate) use crate::cluster_ca::record_keys::*;
    pub(crate) use crate::joins::record_keys::*;
    pub(crate) use crate::kek::record_keys::*;
    pub(crate) use crate::keys::record_keys::*;
    pub(crate) use crate::kits::record_keys::*;
    pub(crate) use crate::machine::deduplication::record_keys::*;
    pub(crate) use crate::members::record_keys::*;
}
