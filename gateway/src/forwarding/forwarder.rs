//! Carries requests to other nodes. Implemented over the peers' wire.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use model_types::NodeId;
use thiserror::Error;
use tokio::time::Instant;

/// How a request is encoded: members tell the two apart by the first byte.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ForwardFormat {
    /// As [`Dispatcher::answer`](crate::Edge::answer) reads it.
    Typed,
    /// For a program that is older than format 4.
    Legacy,
}

pub trait Forwarder: Send + Sync + 'static {
    /// Ends by the deadline, with what the other node answered.
    fn forward(
        &self,
        to: NodeId,
        form: ForwardFormat,
        request: Bytes,
        deadline: Instant,
    ) -> Pin<Box<dyn Future<Output = Result<Bytes, ForwardError>> + Send + '_>>;
}

/// Why no answer came back.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum ForwardError {
    /// The request never left: nothing happened.
    #[error("the request was not sent")]
    NotSent,
    /// The other node does not read this form: nothing happened.
    #[error("the other node does not know this form of request")]
    UnknownFormat,
    /// The request may have arrived.
    #[error("the outcome is unknown")]
    Unknown,
}
