//! What becomes of an attempt at another node, one that runs a program older than format 4 among them.

use bytes::Bytes;
use model_types::NodeId;

/// An answer that only its door can read further.
#[derive(Clone, Debug, PartialEq)]
pub struct LegacyResponse {
    /// It says that nothing was done.
    pub is_rejection: bool,
    pub response: Bytes,
}

/// Why an attempt brought no answer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum AttemptError {
    /// No node is known to lead.
    NoLeader,
    /// The asked node does not lead; nothing happened.
    NotLeader { leader: Option<NodeId> },
    /// The asked node was not reached; nothing happened.
    NotSent,
    /// It may have happened.
    Unknown,
}
