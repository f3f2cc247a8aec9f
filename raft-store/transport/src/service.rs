//! What answers the peers' requests. The caller implements it.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::error::Refusal;
use crate::incoming::Incoming;
use crate::lane::{Caller, Lane, NodeId};

/// A call runs to its end even if its caller goes away. If it panics, the caller receives
/// [`CallError::Unknown`](crate::CallError::Unknown).
pub trait Service: Send + Sync + 'static {
    /// One request on the lane raft, forward or join. A refusal promises that nothing was done.
    fn call(
        &self,
        from: Caller,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>>;

    /// One upload on the lane snapshot. The sender sends only as fast as this reads.
    fn receive(
        &self,
        from: NodeId,
        header: Bytes,
        body: Incoming,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>>;
}
