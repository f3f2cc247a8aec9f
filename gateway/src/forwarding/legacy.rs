//! The possible results of forwarding a request to a leader that runs release 0.1.

use bytes::Bytes;
use model_types::NodeId;

/// A response from a leader that runs release 0.1. Only the REST API can decode it.
#[derive(Clone, Debug, PartialEq)]
pub struct LegacyResponse {
    /// The response is an error that implies that the request had no effect.
    pub is_rejection: bool,
    pub response: Bytes,
}

/// Why an attempt to reach the leader failed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum AttemptError {
    /// This node knows of no leader.
    NoLeader,
    /// The contacted node is not the leader and did not execute the request.
    NotLeader { leader: Option<NodeId> },
    /// The node was unreachable, so the request had no effect.
    NotSent,
    /// The request may have been executed.
    Unknown,
}
