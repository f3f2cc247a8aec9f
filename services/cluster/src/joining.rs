//! How a node becomes a member: it asks with a token, an operator signs, and both sides verify.
//!
//! The joiner ([`join`]) trusts nothing but its token, which names the lineage and the digest of the
//! operators' keys. The cluster ([`Reception`]) trusts the key that the joiner proved in the handshake, and
//! an operator who compares its fingerprint.
//!
//! A token lets a node ask. It admits nobody, unless operators signed a grant for it.

mod admission;
mod approval;
pub(crate) mod challenge;
mod joiner;
mod places;
mod reception;
mod ticket;
mod tokens;
mod verifier;

pub(crate) use admission::Admissions;
pub use approval::Approvals;
pub(crate) use challenge::Challenges;
pub use joiner::{Admitted, JoinError, Newcomer, Progress, join, stranger};
pub(crate) use places::Places;
pub(crate) use reception::Reception;
pub use tokens::{JoinTokens, NewJoinToken};
