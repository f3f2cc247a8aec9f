//! The interface to the transport that carries forwarded requests between nodes.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use model_types::NodeId;
use thiserror::Error;
use tokio::time::Instant;

/// The encoding of a forwarded request. The first byte of the message identifies it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ForwardFormat {
    /// A typed request in `MessagePack`, as [`serve_forwarded`](crate::serve_forwarded) expects it.
    Typed,
    /// The audit records of operations that this follower computed, as
    /// [`serve_audit_records`](crate::serve_audit_records) expects them.
    AuditRecords,
}

/// Sends encoded requests to other nodes.
pub trait Forwarder: Send + Sync + 'static {
    /// Sends `request` to node `to` and returns its response. Completes by `deadline`.
    fn forward(
        &self,
        to: NodeId,
        encoding: ForwardFormat,
        request: Bytes,
        deadline: Instant,
    ) -> Pin<Box<dyn Future<Output = Result<Bytes, ForwardError>> + Send + '_>>;
}

/// Why a forwarded request got no response.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum ForwardError {
    /// The request was not sent, or the other node rejected it, so it had no effect.
    #[error("the request was not sent")]
    NotSent,
    /// The other node may have received and executed the request.
    #[error("the outcome is unknown")]
    Unknown,
}
