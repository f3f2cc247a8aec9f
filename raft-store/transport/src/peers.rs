//! The transport's public API: calls and uploads to members, connections for joining, and the
//! server loop.

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::Stream;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::channel::{Lane, NodeId};
use crate::client::connection::Connection;
use crate::client::dial::dial;
use crate::client::pool::Pool;
use crate::client::upload;
use crate::error::{CallError, NotSent, SetupError};
use crate::identity::{Identity, Roster};
use crate::last_seen::Heard;
use crate::local::Local;
use crate::options::{Options, Pace};
use crate::serve::{self, Inbound};
use crate::service::Service;
use crate::tls::Tls;
use crate::transport::{Expect, Listener, Transport};

/// This node's endpoint for calling and serving its peers. Clones share the connections.
#[derive(Clone)]
pub struct Peers {
    local: Arc<Local>,
    pool: Pool,
    inbound: Arc<Inbound>,
}

/// A joining node's connection to a server whose key it does not know yet. The caller must decide
/// from the first response whether to trust `server_spki`.
#[derive(Debug)]
pub struct Introduction {
    pub server_spki: Vec<u8>,
    connection: Connection,
}

impl Peers {
    /// Creates an endpoint that uses mutual TLS over TCP.
    pub fn new(
        identity: Arc<dyn Identity>,
        roster: Arc<dyn Roster>,
        options: Options,
    ) -> Result<Self, SetupError> {
        let tls = Tls::new(identity, &roster)?;
        Self::over(Arc::new(tls), roster, options)
    }

    pub(crate) fn over(
        transport: Arc<dyn Transport>,
        roster: Arc<dyn Roster>,
        options: Options,
    ) -> Result<Self, SetupError> {
        options.check()?;
        let local = Arc::new(Local { transport, roster, options, heard: Heard::default() });
        Ok(Self { local, pool: Pool::default(), inbound: Arc::default() })
    }

    /// Serves until `stop` is cancelled or the future is dropped. Then it accepts nothing more,
    /// lets running calls end within [`Options::drain_timeout`], and returns.
    pub async fn serve(
        &self,
        listener: impl Listener,
        service: Arc<dyn Service>,
        stop: CancellationToken,
    ) {
        let (local, inbound) = (Arc::clone(&self.local), Arc::clone(&self.inbound));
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
        lane: Lane,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        if lane == Lane::Snapshot {
            return Err(NotSent::WrongLane.into());
        }
        let mut retry = true;
        loop {
            let connection = self.pool.connection(&self.local, to, address, lane, deadline).await?;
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
        pace: Pace,
    ) -> Result<Bytes, CallError> {
        if self.local.roster.spki(to).is_none() {
            return Err(NotSent::NoSuchNode(to).into());
        }
        let dialed = dial(&self.local, address, Lane::Snapshot, Expect::Member(to)).await?;
        upload::send(dialed, header, body, pace).await
    }

    /// Connects to the `Join` channel of a server whose public key is not known yet.
    pub async fn introduce(
        &self,
        address: &str,
        deadline: Instant,
    ) -> Result<Introduction, CallError> {
        let dialing = dial(&self.local, address, Lane::Join, Expect::AnyKey);
        let dialed = timeout_at(deadline, dialing).await.map_err(|_| NotSent::Deadline)??;
        let server_spki = dialed.spki.clone();
        let connection = Connection::start(dialed, self.local.options.ping_interval);
        Ok(Introduction { server_spki, connection })
    }

    /// Returns when data last arrived from a member, or `None` if none has since startup.
    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.local.heard.last(node)
    }

    /// Closes all connections to and from a member. Call this after removing the member from the
    /// cluster.
    pub fn forget(&self, node: NodeId) {
        self.pool.forget(node);
        self.inbound.cut(node);
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").field("options", &self.local.options).finish_non_exhaustive()
    }
}

impl Introduction {
    pub async fn call(&self, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        self.connection.call(request, deadline).await
    }
}
