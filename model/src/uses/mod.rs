//! Commits cryptographic operations and other non-modifying requests before their responses are
//! sent.
//!
//! This is optimistic concurrency control. The leader authorizes a request on its local state and
//! records the read set. `apply` validates the read set at commit, so an operation that follows a
//! revocation in the Raft log never returns its result.

mod anchor;
mod apply;
mod basis;
mod change;
mod count;
pub(crate) mod view;

pub use anchor::{Anchor, Anchored};
pub use basis::Basis;
pub use change::{Intent, Use, UseChange, Uses, Verdict, Verdicts, VersionUse};
pub use view::{Count, Usage};
