//! Accepts the API server's connections until shutdown.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::graceful::GracefulShutdown;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::monitoring::{self, ACCEPT_RETRY_DELAY};
use crate::{METRICS, Provider, Socket, credential, grpc};

/// How long calls in progress may take after the shutdown signal.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Serves gRPC on `socket`, and health and metrics on `monitoring`, until `shutdown` completes.
///
/// This does not wait for the cluster: the API server polls until the provider is healthy.
pub async fn serve(
    provider: Provider,
    socket: Socket,
    monitoring: Option<TcpListener>,
    shutdown: impl Future<Output = ()>,
) {
    for metric in METRICS {
        metric.initialize();
    }
    let provider = Arc::new(provider);
    let mut background = JoinSet::new();
    if let Some(listener) = monitoring {
        background.spawn(monitoring::serve(Arc::clone(&provider), listener));
    }
    // Log a wrong address, credential or key name now, before an API server depends on it.
    let checked = Arc::clone(&provider);
    background.spawn(async move { drop(checked.status(checked.deadline(None)).await) });

    background.spawn(credential::watch(Arc::clone(&provider)));
    let connections = GracefulShutdown::new();
    tokio::select! {
        () = accept(&provider, &socket, &connections) => {}
        () = shutdown => {}
    }
    drop(socket);
    let _ = timeout(SHUTDOWN_TIMEOUT, connections.shutdown()).await;
}

async fn accept(provider: &Arc<Provider>, socket: &Socket, connections: &GracefulShutdown) {
    loop {
        let stream = match socket.listener.accept().await {
            Ok((stream, _)) => TokioIo::new(stream),
            Err(error) => {
                provider.log(format!("cannot accept a connection: {error}"));
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let provider = Arc::clone(provider);
        let service = service_fn(move |request| {
            let provider = Arc::clone(&provider);
            async move { Ok::<_, Infallible>(grpc::respond(&provider, request).await) }
        });
        let connection =
            http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service);
        tokio::spawn(connections.watch(connection));
    }
}
