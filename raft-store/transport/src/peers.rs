//! The handle: call members, send them uploads, connect to an unknown server, and serve.

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::Stream;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::connection::Connection;
use crate::dial::dial;
use crate::error::{CallError, NotSent, SetupError};
use crate::heard::Heard;
use crate::identity::{Identity, Roster};
use crate::lane::{Lane, NodeId};
use crate::local::Local;
use crate::options::{Options, Pace};
use crate::pool::Pool;
use crate::serve::{self, Inbound};
use crate::service::Service;
use crate::tls::Tls;
use crate::transport::{Expect, Listener, Transport};
use crate::upload;

/// This node among its peers. Clones share their connections.
#[derive(Clone)]
pub struct Peers {
    local: Arc<Local>,
    pool: Pool,
    inbound: Arc<Inbound>,
}

/// A connection to a server that is not in the roster. The caller decides from the first answer
/// whether to trust `server_spki`.
#[derive(Debug)]
pub struct Introduction {
    pub server_spki: Vec<u8>,
    connection: Connection,
}

impl Peers {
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

    /// One request to a member, on any lane except snapshot.
    ///
    /// Dropping the future withdraws the request if it was not sent yet.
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

    /// One upload to a member, on its own connection. The receiver sets the pace, and may get the
    /// chunks in smaller pieces. Dropping the future closes the connection, which the receiver sees
    /// as an error. Once connected, only the receiver's refusal is definite.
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

    /// Opens the join lane to a server that is not in the roster.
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

    /// When anything last came from a member; `None` if nothing did since this node was started.
    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.local.heard.last(node)
    }

    /// Closes all connections from and to a member, after its removal from the roster.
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
