//! The transport's public API: calls and uploads to members, connections for joining, and the
//! server loop.

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::Stream;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::channel::{Channel, NodeId};
use crate::client::connection::ClientConnection;
use crate::client::dial::dial;
use crate::client::pool::ConnectionPool;
use crate::client::upload;
use crate::error::{CallError, NotSent, SetupError};
use crate::identity::{Identity, Roster};
use crate::last_seen::LastSeenTable;
use crate::local::LocalEndpoint;
use crate::options::{Options, UploadTimeouts};
use crate::serve::{self, InboundConnections};
use crate::service::Service;
use crate::tls::TlsTransport;
use crate::transport::{ExpectedKey, Listener, Transport};

/// This node's endpoint for calling and serving its peers. Clones share the connections.
#[derive(Clone)]
pub struct Peers {
    local: Arc<LocalEndpoint>,
    pool: ConnectionPool,
    inbound: Arc<InboundConnections>,
}

/// A joining node's connection to a server whose key it does not know yet. The caller must decide
/// from the first response whether to trust `server_spki`.
#[derive(Debug)]
pub struct JoinConnection {
    pub server_spki: Vec<u8>,
    connection: ClientConnection,
}

impl Peers {
    /// Creates an endpoint that uses mutual TLS over TCP.
    pub fn new(
        identity: Arc<dyn Identity>,
        roster: Arc<dyn Roster>,
        options: Options,
    ) -> Result<Self, SetupError> {
        let tls = TlsTransport::new(identity, &roster)?;
        Self::with_transport(Arc::new(tls), roster, options)
    }

    pub(crate) fn with_transport(
        transport: Arc<dyn Transport>,
        roster: Arc<dyn Roster>,
        options: Options,
    ) -> Result<Self, SetupError> {
        options.check()?;
        let local = Arc::new(LocalEndpoint {
            transport,
            roster,
            options,
            last_seen: LastSeenTable::default(),
        });
        Ok(Self { local, pool: ConnectionPool::default(), inbound: Arc::default() })
    }

    /// Serves until `stop` is cancelled or the future is dropped. Then it accepts nothing more,
    /// lets running calls end within [`Options::drain_timeout`], and returns.
    pub async fn serve(
        &self,
        listener: impl Listener,
        service: Arc<dyn Service>,
        stop: CancellationToken,
    ) {
        let local = Arc::clone(&self.local);
        let inbound = Arc::clone(&self.inbound);
        serve::serve(local, inbound, listener, service, &stop).await;
    }

    /// Sends a request to a member and waits for the response. Any channel except `Snapshot` can be
    /// used.
    ///
    /// Dropping the future cancels the request if it has not been sent yet.
    pub async fn call(
        &self,
        to: NodeId,
        address: &str,
        channel: Channel,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        if channel == Channel::Snapshot {
            return Err(NotSent::WrongChannel.into());
        }
        let mut retry = true;
        loop {
            let connection =
                self.pool.connection(&self.local, to, address, channel, deadline).await?;
            match connection.call(request.clone(), deadline).await {
                // The connection had closed before the request was sent: try once more on a new
                // one.
                Err(CallError::NotSent(NotSent::Closed)) if retry => retry = false,
                outcome => return outcome,
            }
        }
    }

    /// Streams an upload to a member on a dedicated connection, with backpressure. Chunks may be
    /// split.
    ///
    /// Dropping the future closes the connection, which the receiver sees as an error. Once the
    /// upload has started, every error except a rejection leaves the outcome unknown.
    pub async fn send(
        &self,
        to: NodeId,
        address: &str,
        header: Bytes,
        body: impl Stream<Item = io::Result<Bytes>> + Send,
        timeouts: UploadTimeouts,
    ) -> Result<Bytes, CallError> {
        if self.local.roster.spki(to).is_none() {
            return Err(NotSent::NoSuchNode(to).into());
        }
        let dialed = dial(&self.local, address, Channel::Snapshot, ExpectedKey::Member(to)).await?;
        upload::send(dialed, header, body, timeouts).await
    }

    /// Connects to the `Join` channel of a server whose public key is not known yet.
    pub async fn connect_for_join(
        &self,
        address: &str,
        deadline: Instant,
    ) -> Result<JoinConnection, CallError> {
        let dialing = dial(&self.local, address, Channel::Join, ExpectedKey::AnyKey);
        let dialed = timeout_at(deadline, dialing).await.map_err(|_| NotSent::Deadline)??;
        let server_spki = dialed.spki.clone();
        let connection = ClientConnection::start(dialed, self.local.options.ping_interval);
        Ok(JoinConnection { server_spki, connection })
    }

    /// Returns when data last arrived from a member, or `None` if none has since startup.
    pub fn last_seen(&self, node: NodeId) -> Option<Instant> {
        self.local.last_seen.last(node)
    }

    /// Closes all connections to and from a member. Call this after removing the member from the
    /// cluster.
    pub fn disconnect(&self, node: NodeId) {
        self.pool.disconnect(node);
        self.inbound.disconnect(node);
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").field("options", &self.local.options).finish_non_exhaustive()
    }
}

impl JoinConnection {
    /// Sends a request on the `Join` channel and waits for the response.
    pub async fn call(&self, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        self.connection.call(request, deadline).await
    }
}
