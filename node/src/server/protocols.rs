//! Starts the listeners of the optional protocols: KMIP and the APIs of AWS KMS and Vault.

use std::sync::Arc;
use std::time::Duration;

use aws_kms::AwsProtocol;
use futures_util::FutureExt;
use gateway::http::HttpServer;
use gateway::listener::{KnownCallers, NoCallers, ServeOptions, StreamProtocol};
use gateway::{Gateway, Services};
use kmip::KmipServer;
use rustls::ServerConfig;
use rustls::server::ResolvesServerCert;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use vault_api::{VaultOptions, VaultProtocol};

use super::failure::ServerError;
use super::listeners::{ListenerTask, ReservedPort};
use super::node::NodeContext;
use crate::config::{ListenerConfig, TlsFiles};
use crate::tls::{ListenerCertificate, aws_server_config, mutual_server_config};

const LISTEN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Each protocol gets a quarter of the connections, or a sixth if all three are on. So none can starve
/// another, and the native API keeps at least half.
pub(super) fn connections_max(node: &NodeContext) -> usize {
    let config = &node.config;
    let has_all = config.aws.is_some() && config.kmip.is_some() && config.vault.is_some();
    node.budget.api / if has_all { 6 } else { 4 }
}

pub(super) fn serve(
    node: &NodeContext,
    gateway: &Gateway<Services>,
    aws: Option<ReservedPort>,
    kmip: Option<ReservedPort>,
    vault: Option<ReservedPort>,
) -> Result<Vec<ListenerTask>, ServerError> {
    let mut tasks = Vec::new();
    let callers = Arc::new(gateway.clone());
    if let Some((port, config)) = aws.zip(node.config.aws.as_ref()) {
        let options = ServeOptions {
            idle_timeout: node.config.api_idle_timeout,
            ..options(node, &config.listener)
        };
        let server =
            Arc::new(HttpServer::new(aws_kms::router(gateway.clone()), AwsProtocol, &options));
        let certificate = certificate(node, config.tls.as_ref())?;
        let tls = aws_server_config(certificate, config.required_client.as_ref())?;
        tasks.push(spawn(port.listen()?, move || tls.clone(), server, callers.clone(), options));
    }
    if let Some((port, config)) = kmip.zip(node.config.kmip.as_ref()) {
        let tls = mutual_server_config(certificate(node, config.tls.as_ref())?)?;
        let server = Arc::new(KmipServer::new(gateway.clone()));
        let callers = callers.clone();
        let options = options(node, &config.listener);
        // KMIP has no error on which clients try another server. They do so only if they cannot connect.
        tasks.push(spawn_once_started(gateway.clone(), port, move |listener| {
            spawn(listener, move || tls.clone(), server, callers, options)
        }));
    }
    if let Some((port, config)) = vault.zip(node.config.vault.as_ref())
        && let Some(api) = &node.config.api
    {
        let port_offset = i32::from(config.listener.listen.port()) - i32::from(api.listen.port());
        let router = vault_api::router(
            gateway.clone(),
            VaultOptions { mounts: config.mounts.clone(), port_offset },
        );
        let options = ServeOptions {
            idle_timeout: node.config.api_idle_timeout,
            ..options(node, &config.listener)
        };
        let server = Arc::new(HttpServer::new(router, VaultProtocol, &options));
        tasks.push(spawn(
            port.listen()?,
            node.certificate.server_config(|| false)?,
            server,
            callers,
            options,
        ));
    }
    Ok(tasks)
}

/// Reports "not initialized" to Vault's clients until the node belongs to a cluster.
pub(super) fn serve_before_init(
    node: &NodeContext,
    vault: Option<&ReservedPort>,
) -> Result<Option<ListenerTask>, ServerError> {
    let Some((port, config)) = vault.zip(node.config.vault.as_ref()) else { return Ok(None) };
    let options =
        ServeOptions { drain_timeout: Duration::from_secs(1), ..options(node, &config.listener) };
    let router = vault_api::startup_router(config.mounts.clone());
    let server = Arc::new(HttpServer::new(router, VaultProtocol, &options));
    let tls = node.certificate.server_config(|| false)?;
    Ok(Some(spawn(port.listen()?, tls, server, Arc::new(NoCallers), options)))
}

/// A listener's own certificate, or else the API's.
fn certificate(
    node: &NodeContext,
    own: Option<&TlsFiles>,
) -> Result<Arc<dyn ResolvesServerCert>, ServerError> {
    Ok(match own {
        Some(files) => Arc::new(ListenerCertificate::load(files.clone())?),
        None => Arc::new(node.certificate.clone()),
    })
}

fn options(node: &NodeContext, config: &ListenerConfig) -> ServeOptions {
    ServeOptions { connections_max: connections_max(node), ..config.proxies.serve_options() }
}

/// Refuses connections until the node has caught up, and then starts a server with `start`.
fn spawn_once_started(
    gateway: Gateway<Services>,
    port: ReservedPort,
    start: impl FnOnce(TcpListener) -> ListenerTask + Send + 'static,
) -> ListenerTask {
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let task = async move {
        if stopped.run_until_cancelled(gateway.dispatcher().wait_until_started()).await.is_none() {
            return;
        }
        let server = loop {
            match port.listen() {
                Ok(listener) => break start(listener),
                // The port is reserved, so the cause is temporary, such as too many open files.
                Err(error) => tracing::error!(%error, "cannot open a listener yet"),
            }
            if tokio::time::timeout(LISTEN_RETRY_DELAY, stopped.cancelled()).await.is_ok() {
                return;
            }
        };
        stopped.cancelled().await;
        server.shutdown().await;
    };
    ListenerTask { stop, task: tokio::spawn(task.boxed()) }
}

fn spawn(
    listener: TcpListener,
    tls: impl Fn() -> ServerConfig + Send + Sync + 'static,
    server: Arc<dyn StreamProtocol>,
    callers: Arc<dyn KnownCallers>,
    options: ServeOptions,
) -> ListenerTask {
    let stop = CancellationToken::new();
    let serving = gateway::listener::serve(
        listener,
        tls,
        server,
        callers,
        stop.clone().cancelled_owned(),
        options,
    );
    ListenerTask { stop, task: tokio::spawn(serving.boxed()) }
}
