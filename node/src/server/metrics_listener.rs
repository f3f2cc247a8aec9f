//! Serves `/metrics` over plain HTTP on the admin port, intended for loopback or a monitoring
//! network. An arbiter has no API port, so it also serves its health checks here.

use std::net::SocketAddr;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use cluster_service::NodeCondition;
use tokio::sync::watch;

use super::failure::ServerError;
use super::{listeners, plain_http};
use crate::metrics;

/// Sets the health checks that the admin port serves in addition to its own routes.
pub(super) type AdminProbes = watch::Sender<Router>;

pub(super) fn serve(
    address: SocketAddr,
    connections_max: usize,
) -> Result<AdminProbes, ServerError> {
    let (sender, probes) = watch::channel(Router::new());
    let listener = listeners::bind("admin.listen", address)?;
    let router =
        Router::new().route("/metrics", get(page)).route("/v1/sys/live", get(StatusCode::OK));
    tokio::spawn(plain_http::serve(listener, connections_max, move || {
        router.clone().merge(probes.borrow().clone())
    }));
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
        (status(node.is_ready()), Json(api::health_response(node.described_health())))
    };
    Router::new()
        .route("/v1/sys/ready", get(ready))
        .route("/v1/sys/settled", get(settled))
        .route("/v1/sys/health", get(health))
        .with_state(condition)
}

async fn page() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics::text())
}
