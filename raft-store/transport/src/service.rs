//! The trait that the application implements to handle requests from peers.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::channel::{Channel, NodeId, PeerCaller};
use crate::error::PeerRejection;
use crate::incoming::UploadBody;

/// Handles requests from peers. A call runs to completion even if the client disconnects. If it
/// panics, the client gets [`CallError::Unknown`](crate::CallError::Unknown).
pub trait Service: Send + Sync + 'static {
    /// Handles a request on the raft, forward or join channel. Returning an error tells the client
    /// that the request had no effect.
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>>;

    /// The runtime on which to run a channel's calls, if not the one that serves the connections.
    fn runtime(&self, _channel: Channel) -> Option<&Handle> {
        None
    }

    /// Handles an upload on the snapshot channel. The sender is slowed to the rate at which `body`
    /// is read.
    fn receive(
        &self,
        from: NodeId,
        header: Bytes,
        body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>>;
}
