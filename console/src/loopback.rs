//! Serves the console without TLS on a loopback address, for development clusters.

use std::time::Duration;

use axum::http::uri::Authority;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Redirect};
use axum::routing::get;
use gateway::listener::ClientInfo;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tower::ServiceExt;

use crate::Console;
use crate::request::host;

const CONNECTIONS_MAX: usize = 128;
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Console {
    /// Serves the console over plain HTTP until the future is dropped. It does not serve the API,
    /// except for `downloads`: the CA certificates and CRLs that its pages link to.
    pub async fn serve_on_loopback(self, listener: TcpListener, downloads: axum::Router) {
        let router = Self { is_https: false, ..self }
            .router()
            .merge(downloads)
            .route("/", get(async || Redirect::to("/ui/")));
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            let Ok((stream, peer)) = connection_limiter::accept(&listener).await else {
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            let router = router.clone();
            let service = service_fn(move |mut request: Request<Incoming>| {
                let router = router.clone();
                async move {
                    if !is_loopback_host(host(request.uri(), request.headers())) {
                        let message = "Without TLS, the console is served only as localhost or a loopback address.\n";
                        return Ok((StatusCode::MISDIRECTED_REQUEST, message).into_response());
                    }
                    request
                        .extensions_mut()
                        .insert(ClientInfo { source: Some(peer.ip()), ..ClientInfo::default() });
                    router.oneshot(request).await
                }
            });
            connections.spawn(
                http1::Builder::new()
                    .timer(TokioTimer::new())
                    .serve_connection(TokioIo::new(stream), service),
            );
        }
    }
}

/// Any other name could be a web site's own name, which it has pointed at the loopback address
/// (DNS rebinding).
fn is_loopback_host(host: &str) -> bool {
    host.parse::<Authority>().is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        !host.contains('@')
            && (name.eq_ignore_ascii_case("localhost")
                || name.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback()))
    })
}

#[test]
fn only_loopback_names_are_accepted() {
    for host in ["localhost", "LOCALHOST:8206", "127.0.0.1:8206", "[::1]:8206"] {
        assert!(is_loopback_host(host), "{host}");
    }
    for host in
        ["", "kms.test:8206", "localhost.kms.test", "127.0.0.1.kms.test", "a@localhost", "10.0.0.1"]
    {
        assert!(!is_loopback_host(host), "{host}");
    }
}
