//! The join protocol: a node presents a join token, an operator signs for it, and both sides verify
//! each other.
//!
//! The joining node ([`join`]) trusts only its token, which contains the lineage and a digest of
//! the operator keys. The cluster ([`JoinHandler`]) trusts the key proved in the TLS handshake, and
//! the operator who checks its fingerprint.
//!
//! A token only allows a node to request membership, unless operators have signed an admission
//! grant for it.

mod admission;
mod approval;
pub(crate) mod challenge;
mod handler;
mod joiner;
mod parsed_token;
mod replacement;
mod tokens;
mod verifier;

pub(crate) use admission::AdmissionHandler;
pub use approval::JoinApprovals;
pub(crate) use challenge::UnwrapChallenges;
pub(crate) use handler::JoinHandler;
pub use joiner::{AdmittedNode, JoinError, JoinProgress, JoiningNode, join, non_member_transport};
pub(crate) use replacement::ReplacementChecker;
pub use tokens::{JoinTokens, NewJoinToken};
