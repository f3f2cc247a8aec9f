//! Serves `/metrics` over plain HTTP on the admin port, intended for loopback or a monitoring
//! network. An arbiter has no API port, so it also serves its health checks here.

use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use cluster_service::NodeCondition;
use connection_limiter::{ConnectionLimiter, ConnectionPermit};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::failure::ServerError;
use super::listeners;
use crate::metrics;

/// The maximum lifetime of a connection, equal to Prometheus's default scrape timeout.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_BYTES_MAX: usize = 16 << 10;
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Sets the health checks that the admin port serves in addition to its own routes.
pub(super) type AdminProbes = watch::Sender<Router>;

pub(super) fn serve(
    address: SocketAddr,
    connections_max: usize,
) -> Result<AdminProbes, ServerError> {
    let (sender, probes) = watch::channel(Router::new());
    let listener = listeners::bind("admin", address)?;
    let router =
        Router::new().route("/metrics", get(page)).route("/v1/sys/live", get(StatusCode::OK));
    let limiter = ConnectionLimiter::new(connections_max);
    tokio::spawn(async move {
        loop {
            match connection_limiter::accept(&listener).await {
                Ok((stream, from)) => {
                    let router = router.clone().merge(probes.borrow().clone());
                    tokio::spawn(serve_connection(
                        stream,
                        limiter.admit(from.ip().into()).await,
                        router,
                    ));
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection to the admin listener could not be accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    Ok(sender)
}

/// Returns the health checks of an arbiter that has joined its cluster.
pub(super) fn member_probes(condition: NodeCondition) -> Router {
    let status = |is_ok| if is_ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let ready = move |State(node): State<NodeCondition>| async move {
        let ready = node.is_ready();
        (status(ready), Json(wire::Ready { ready }))
    };
    let settled = move |State(node): State<NodeCondition>| async move {
        let settled = node.is_settled();
        (status(settled), Json(wire::Settled { settled }))
    };
    let health = move |State(node): State<NodeCondition>| async move {
        (status(node.is_ready()), Json(api::health_response(node.health_with_leader_name())))
    };
    Router::new()
        .route("/v1/sys/ready", get(ready))
        .route("/v1/sys/settled", get(settled))
        .route("/v1/sys/health", get(health))
        .with_state(condition)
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
