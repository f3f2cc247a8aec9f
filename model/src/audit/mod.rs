//! The audit log's replicated state: its Merkle tree head, checkpoints and retention.
//!
//! The leaves are not part of the state: `apply` returns them, and each replica stores them in
//! files. Since the state includes the tree head, equal states imply equal audit logs.

mod append;
mod apply;
mod change;
mod change_leaf;
mod prune;
pub(crate) mod record_keys;
mod state;
mod tail;
pub(crate) mod view;

pub use change::*;
pub use state::*;
pub use tail::AuditTail;
