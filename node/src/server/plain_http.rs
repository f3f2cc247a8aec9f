//! Serves public data over plain HTTP: metrics, and the revocation lists of CAs.

use std::time::Duration;

use axum::Router;
use connection_limiter::{ConnectionLimiter, ConnectionPermit};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// The maximum lifetime of a connection, equal to Prometheus's default scrape timeout.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_BYTES_MAX: usize = 16 << 10;
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Accepts connections until the future is dropped. Each gets the routes that `router` returns then.
pub(super) async fn serve(
    listener: TcpListener,
    connections_max: usize,
    router: impl Fn() -> Router,
) {
    let limiter = ConnectionLimiter::new(connections_max);
    loop {
        match connection_limiter::accept(&listener).await {
            Ok((stream, from)) => {
                tokio::spawn(serve_connection(
                    stream,
                    limiter.admit(from.ip().into()).await,
                    router(),
                ));
            }
            Err(error) => {
                tracing::warn!(%error, "a connection to a plain HTTP listener could not be accepted");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves one connection without keep-alive or concurrent streams, because this endpoint is
/// unauthenticated.
async fn serve_connection(stream: TcpStream, connection_slot: ConnectionPermit, router: Router) {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().keep_alive(false).max_buf_size(HEAD_BYTES_MAX);
    builder.http2().max_concurrent_streams(1);
    let connection =
        builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router));
    tokio::select! {
        _ = connection_slot.run_serialized(connection) => {}
        _ = timeout(CONNECTION_TIMEOUT, connection_slot.evicted()) => {}
    }
}
