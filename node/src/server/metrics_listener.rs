//! Serves `/metrics` over plain HTTP on the admin port, intended for loopback or a monitoring
//! network.

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use connection_limiter::{ConnectionLimiter, ConnectionPermit};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::failure::ServerError;
use super::listeners;
use crate::metrics;

/// The maximum lifetime of a connection, equal to Prometheus's default scrape timeout.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_BYTES_MAX: usize = 16 << 10;
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub(super) fn serve(address: SocketAddr, connections_max: usize) -> Result<(), ServerError> {
    let listener = listeners::bind("admin", address)?;
    let router =
        Router::new().route("/metrics", get(page)).route("/v1/sys/live", get(StatusCode::OK));
    let limiter = ConnectionLimiter::new(connections_max);
    tokio::spawn(async move {
        loop {
            match connection_limiter::accept(&listener).await {
                Ok((stream, from)) => {
                    tokio::spawn(serve_connection(
                        stream,
                        limiter.admit(from.ip().into()).await,
                        router.clone(),
                    ));
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection to the admin listener could not be accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    Ok(())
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

async fn page() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics::text())
}
