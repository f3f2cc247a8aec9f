//! Commits cryptographic operations and other non-modifying requests before their responses are
//! sent.
//!
//! This is optimistic concurrency control. The leader authorizes a request on its local state and
//! records the read set. `apply` validates the read set at commit, so an operation that follows a
//! revocation in the Raft log never returns its result.

mod apply;
mod change;
mod count;
pub(crate) mod counters;
mod leaf_limits;
pub(crate) mod raw_gcm;
mod read_set;
mod read_set_entry;
pub(crate) mod view;

pub use change::{
    AuditedOperation, CommitVerdict, CommitVerdicts, IntendedOutcome, UseChange, Uses, VersionUse,
};
pub use raw_gcm::{RAW_GCM_DETAIL, RAW_GCM_MESSAGES_MAX};
pub use read_set::ReadSet;
pub(crate) use read_set::ValidatedReads;
pub use read_set_entry::{ReadSetEntry, ReadValidation};
pub use view::{Count, Usage};
