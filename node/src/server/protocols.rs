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
use super::listeners::{ListenerTask, duplicate_listener};
use super::node::NodeContext;
use crate::config::ListenerConfig;
use crate::tls::{ListenerCertificate, mutual_server_config};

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
    aws: Option<TcpListener>,
    kmip: Option<TcpListener>,
    vault: Option<TcpListener>,
) -> Result<Vec<ListenerTask>, ServerError> {
    let (mut tasks, callers) = (Vec::new(), Arc::new(gateway.clone()));
    if let Some((listener, config)) = aws.zip(node.config.aws.as_ref()) {
        let options =
            ServeOptions { idle_timeout: node.config.api_idle_timeout, ..options(node, config) };
        let server =
            Arc::new(HttpServer::new(aws_kms::router(gateway.clone()), AwsProtocol, &options));
        // An AWS client may authenticate with a registered certificate.
        tasks.push(spawn(
            listener,
            node.certificate.server_config(|| true)?,
            server,
            callers.clone(),
            options,
        ));
    }
    if let Some((listener, config)) = kmip.zip(node.config.kmip.as_ref()) {
        let certificate: Arc<dyn ResolvesServerCert> = match &config.tls {
            Some(files) => Arc::new(ListenerCertificate::load(files.clone())?),
            None => Arc::new(node.certificate.clone()),
        };
        let tls = mutual_server_config(certificate)?;
        let server = Arc::new(KmipServer::new(gateway.clone()));
        tasks.push(spawn(
            listener,
            move || tls.clone(),
            server,
            callers.clone(),
            options(node, &config.listener),
        ));
    }
    if let Some((listener, config)) = vault.zip(node.config.vault.as_ref())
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
            listener,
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
    vault: Option<&TcpListener>,
) -> Result<Option<ListenerTask>, ServerError> {
    let Some((listener, config)) = vault.zip(node.config.vault.as_ref()) else { return Ok(None) };
    let options =
        ServeOptions { drain_timeout: Duration::from_secs(1), ..options(node, &config.listener) };
    let server = Arc::new(HttpServer::new(vault_api::startup_router(), VaultProtocol, &options));
    let tls = node.certificate.server_config(|| false)?;
    Ok(Some(spawn(duplicate_listener(listener)?, tls, server, Arc::new(NoCallers), options)))
}

fn options(node: &NodeContext, config: &ListenerConfig) -> ServeOptions {
    ServeOptions { connections_max: connections_max(node), ..config.proxies.serve_options() }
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
