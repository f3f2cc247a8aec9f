//! The join protocol: a new node presents a join token, an operator signs its admission, and both
//! sides verify each other.
//!
//! The joining node ([`join`]) trusts only its token, which identifies the cluster and has a digest
//! of the operator keys. The cluster ([`JoinHandler`]) trusts the key proved in the TLS handshake,
//! and the operator who checks its fingerprint.
//!
//! A token only allows a node to request membership, unless operators have approved its holders in
//! advance by signing an admission grant.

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
