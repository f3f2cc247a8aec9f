//! Accepts connections, completes their TLS handshakes and drains them at shutdown.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use connection_limiter::ConnectionPermit;
use futures_util::future::BoxFuture;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use super::client::ClientInfo;
use super::connection::{Connection, KnownCallers, ListenerState};
use super::handshake_failures::HandshakeFailures;
use super::idle::{Activity, Headroom};
use super::options::ServeOptions;
use super::paced::PacedStream;
use super::state::ConnectionState;

/// How long a closing connection waits for one more request. Closing at once could lose a request
/// that the client has already sent.
pub(crate) const LAST_REQUEST_GRACE: Duration = Duration::from_secs(1);

/// The decrypted byte stream of a client connection.
pub type ClientStream = PacedStream<TlsStream<TcpStream>>;

/// A protocol that is served over TLS connections.
pub trait StreamProtocol: Send + Sync + 'static {
    /// The ALPN ids to offer, in order of preference.
    fn alpn_protocols(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// Serves one connection until the client closes it or [`Connection::closing`] completes.
    fn serve(&self, stream: ClientStream, connection: Arc<Connection>) -> BoxFuture<'_, ()>;
}

/// Serves `protocol` on `listener` until `stop` completes, then drains the open connections.
///
/// Returns when the last connection has closed or the drain timeout has passed. `tls` is called
/// for each connection, so that a renewed certificate takes effect at once.
pub async fn serve(
    listener: TcpListener,
    tls: impl Fn() -> ServerConfig + Send + Sync + 'static,
    protocol: Arc<dyn StreamProtocol>,
    callers: Arc<dyn KnownCallers>,
    stop: impl Future<Output = ()>,
    options: ServeOptions,
) {
    let shared = Arc::new(ListenerState::new(&options, callers));
    let acceptor = Arc::new(Acceptor {
        tls: Box::new(tls),
        protocol,
        handshake_timeout: options.handshake_timeout,
        shared: Arc::clone(&shared),
        failures: HandshakeFailures::default(),
    });
    let tasks = TaskTracker::new();
    tokio::pin!(stop);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => break,
            accepted = connection_limiter::accept(&listener) => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                let slot = shared.connections.admit(peer.ip().into()).await;
                tasks.spawn(Arc::clone(&acceptor).serve_until_evicted(stream, slot));
            }
            Err(error) => {
                // An accept error usually means that the process has temporarily run out of file
                // descriptors, so keep listening.
                warn!(%error, "a connection could not be accepted");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
    drop(listener);
    info!(connections = tasks.len(), "draining");
    shared.draining.send_replace(true);
    tasks.close();
    if timeout(options.drain_timeout, tasks.wait()).await.is_err() {
        warn!("the drain timed out while requests were still in progress");
    }
}

struct Acceptor {
    tls: Box<dyn Fn() -> ServerConfig + Send + Sync>,
    protocol: Arc<dyn StreamProtocol>,
    handshake_timeout: Duration,
    shared: Arc<ListenerState>,
    failures: HandshakeFailures,
}

impl Acceptor {
    async fn serve_until_evicted(self: Arc<Self>, stream: TcpStream, slot: ConnectionPermit) {
        let slot = Arc::new(slot);
        let state = Arc::new(ConnectionState::new(&slot, Arc::clone(&self.shared.unauthenticated)));
        let evicted = async {
            slot.evicted().await;
            if state.is_known() {
                state.close_requested.notify_one();
                sleep(LAST_REQUEST_GRACE).await;
            }
        };
        // This task waits to abort the connection if it is evicted to make room for another. Serve
        // the connection in a separate task, so that its traffic does not wake this one.
        let mut task =
            tokio::spawn(self.serve_connection(stream, Arc::clone(&slot), Arc::clone(&state)));
        tokio::select! {
            _ = &mut task => {}
            () = evicted => task.abort(),
        }
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: TcpStream,
        slot: Arc<ConnectionPermit>,
        state: Arc<ConnectionState>,
    ) {
        let addresses = stream.peer_addr().ok().zip(stream.local_addr().ok());
        let handshake = Box::pin(self.handshake(stream, &slot));
        let (stream, peer) = match timeout(self.handshake_timeout, handshake).await {
            Ok(Ok(accepted)) => accepted,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return self.failures.log(&error, addresses);
            }
            Ok(Err(error)) => return debug!(%error, "a TLS handshake failed"),
            Err(_) => return debug!("a TLS handshake took too long"),
        };
        let connection = Connection {
            listener: Arc::clone(&self.shared),
            peer,
            alpn_protocol: stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec),
            state: Arc::clone(&state),
            activity: Activity::new(),
        };
        self.protocol.serve(PacedStream::new(stream, state), Arc::new(connection)).await;
    }

    async fn handshake(
        &self,
        mut stream: TcpStream,
        slot: &ConnectionPermit,
    ) -> io::Result<(TlsStream<TcpStream>, ClientInfo)> {
        let count = |error: &io::Error, source| {
            // Count a failed TLS handshake only if the client sent invalid data. Load balancer
            // health checks, which connect and send nothing, should not count.
            if error.kind() == io::ErrorKind::InvalidData {
                self.shared.callers.count_unauthenticated(source);
            }
        };
        let address = stream.peer_addr().ok().map(|address| address.ip().to_canonical());
        let peer = self.shared.proxies.accept(&mut stream, address).await;
        let peer = peer.inspect_err(|error| count(error, address))?;
        let mut tls = (self.tls)();
        tls.alpn_protocols = self.protocol.alpn_protocols();
        let handshake = TlsAcceptor::from(Arc::new(tls)).accept(stream).into_fallible();
        let stream = if self.shared.headroom() == Headroom::Enough {
            handshake.await
        } else {
            slot.run_serialized(handshake).await
        };
        let stream = match stream {
            Ok(stream) => stream,
            Err((error, stream)) => {
                count(&error, peer.source);
                linger_after_rejection(&error, stream).await;
                return Err(error);
            }
        };
        let peer =
            peer.with_certificates(stream.get_ref().1.peer_certificates().unwrap_or_default());
        Ok((stream, peer))
    }
}

/// Lets a client read the alert with which our own verifier has rejected its certificate. In TLS 1.3
/// the client is already sending, and closing a socket with unread data would reset the connection.
async fn linger_after_rejection(error: &io::Error, mut stream: TcpStream) {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    if let Some(rustls::Error::General(_)) = cause {
        let mut sink = tokio::io::sink();
        drop(timeout(Duration::from_secs(1), tokio::io::copy(&mut stream, &mut sink)).await);
    }
}
