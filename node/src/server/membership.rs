//! Waits until the node bootstraps or joins a cluster, either on an admin command or automatically.

use std::time::Duration;

use cluster_service::{BootstrapPlan, PreparedBootstrap};
use model_types::Minting;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::admin_requests;
use super::auto_bootstrap::bootstrap_or_join;
use super::failure::ServerError;
use super::joining::join;
use super::listeners::ReservedPort;
use super::node::{NodeContext, StartMode, replacement_message};
use super::waiting::StartupApi;
use crate::admin::base64::{encode, operators, signatures};
use crate::admin::{AdminError, AdminRequest, BootstrapRequest, BootstrapStatement, DrainResponse};
use crate::config::Config;
use crate::slot;

/// How long a joining node keeps asking to be admitted.
const JOIN_TIMEOUT: Duration = Duration::from_hours(24);
pub(super) const DRAIN_GRANTED: DrainResponse = DrainResponse { may_go: true, why: None };

/// Serves health checks until the node belongs to a cluster. Returns `None` on shutdown.
pub(super) async fn wait_for_membership(
    node: &NodeContext,
    (api, peers): (Option<&ReservedPort>, &TcpListener),
    requests: &mut mpsc::Receiver<AdminRequest>,
    stop: &CancellationToken,
) -> Result<Option<StartMode>, ServerError> {
    let kind = slot::kind(&node.config);
    let stage = node.stage.subscribe();
    let startup_api = StartupApi {
        name: node.config.name.clone(),
        kind,
        slot: Some(node.slot.clone()),
        stage,
        connections_max: node.budget.api,
    };
    let Some(api) = api else {
        drop(node.admin_probes.send_replace(startup_api.probes()));
        return Ok(wait_for_start_mode(node, peers, requests, stop).await);
    };
    let server_task = startup_api.serve(api, &node.certificate, &node.config.api_proxies)?;
    let start_mode = wait_for_start_mode(node, peers, requests, stop).await;
    server_task.shutdown().await;
    Ok(start_mode)
}

/// Waits for an `init` or `join` command, or for an automatic bootstrap. Returns `None` on
/// shutdown.
async fn wait_for_start_mode(
    node: &NodeContext,
    peers: &TcpListener,
    requests: &mut mpsc::Receiver<AdminRequest>,
    stop: &CancellationToken,
) -> Option<StartMode> {
    let Config { file, api, peers: own, .. } = &node.config;
    if !node.config.is_unattended() && node.replaced_membership.is_none() {
        match api {
            Some(api) => info!(
                api = %api.listen, peers = %own.listen,
                "this node belongs to no cluster yet: `strongroom init --operator-key FILE --config \
                 {0}` creates one, `strongroom join --config {0}` joins one", file.display()
            ),
            None => info!(
                "this arbiter belongs to no cluster yet: `strongroom join --config {}` joins one",
                file.display()
            ),
        }
    }
    let mut prepared = None;
    let mut next = None;
    let automatic = bootstrap_or_join(node, peers);
    tokio::pin!(automatic);
    loop {
        let request = match next.take() {
            Some(request) => request,
            None => tokio::select! {
                request = requests.recv() => request?,
                start_mode = &mut automatic => return Some(start_mode),
                () = stop.cancelled() => return None,
            },
        };
        if let Some(lost) = &node.replaced_membership
            && !request.replaces()
            && !matches!(request, AdminRequest::Drain(_) | AdminRequest::RetryPin(_))
        {
            request.reject(replacement_message(lost, &node.keys));
            continue;
        }
        match request {
            request @ (AdminRequest::Prepare(_) | AdminRequest::Bootstrap(..))
                if node.config.bootstrap.is_some() =>
            {
                request.reject(
                    "[bootstrap] is configured: this node creates or joins a cluster \
                     automatically",
                );
            }
            request @ (AdminRequest::Prepare(_) | AdminRequest::Bootstrap(..))
                if node.config.is_arbiter() || node.config.join.is_some() =>
            {
                request.reject("an arbiter, or a node with [join], can only join a cluster");
            }
            AdminRequest::Prepare(reply) => {
                let result = cluster_service::prepare(
                    &node.environment,
                    &node.slot,
                    &node.joining_node(false),
                )
                .await;
                let result = result.map(|result| prepared.insert(result));
                let _ = reply.send(
                    result.map(|prepared| bootstrap_statement(prepared)).map_err(AdminError::from),
                );
            }
            AdminRequest::Bootstrap(bootstrap_request, reply) => {
                match bootstrap_cluster(node, prepared.as_ref(), &bootstrap_request).await {
                    Ok(plan) => {
                        let plan = Box::new(plan);
                        let reply = Some(reply);
                        let minting = bootstrap_request.minting.unwrap_or(Minting::Within);
                        return Some(StartMode::Bootstrap { plan, minting, reply });
                    }
                    Err(reason) => drop(reply.send(Err(reason))),
                }
            }
            request @ (AdminRequest::Claim(..)
            | AdminRequest::Unfence(_)
            | AdminRequest::NextRecovery(_)
            | AdminRequest::RecoverAccess(..)) => {
                request.reject("this node belongs to no cluster yet");
            }
            AdminRequest::RetryPin(reply) => admin_requests::retry_pin(&node.slot, reply),
            // A node that is not a member can always stop safely.
            AdminRequest::Drain(reply) => drop(reply.send(Ok(DRAIN_GRANTED))),
            AdminRequest::Join(join_request, reply) => {
                node.set_phase("joining", None);
                let _ = reply.send(Ok(()));
                let joining = join(node, &join_request, Instant::now() + JOIN_TIMEOUT);
                tokio::pin!(joining);
                while next.is_none() {
                    tokio::select! {
                        start_mode = &mut joining => match start_mode {
                            None => break,
                            start_mode => return start_mode,
                        },
                        () = stop.cancelled() => return None,
                        // A new join request replaces the current one, because it may have a
                        // corrected address or token.
                        request = requests.recv() => match request? {
                            request @ AdminRequest::Join(..) => next = Some(request),
                            AdminRequest::Drain(reply) => drop(reply.send(Ok(DRAIN_GRANTED))),
                            AdminRequest::RetryPin(reply) => admin_requests::retry_pin(&node.slot, reply),
                            request @ (AdminRequest::Prepare(_)
                            | AdminRequest::Bootstrap(..)
                            | AdminRequest::Claim(..)
                            | AdminRequest::Unfence(_)
                            | AdminRequest::NextRecovery(_)
                            | AdminRequest::RecoverAccess(..)) => {
                                request.reject("this node is joining a cluster");
                            }
                        },
                    }
                }
            }
        }
    }
}

fn bootstrap_statement(prepared: &PreparedBootstrap) -> BootstrapStatement {
    let statement = &prepared.statement;
    BootstrapStatement {
        statement: encode(statement.to_bytes()),
        fingerprint: statement.fingerprint(),
    }
}

async fn bootstrap_cluster(
    node: &NodeContext,
    prepared: Option<&PreparedBootstrap>,
    request: &BootstrapRequest,
) -> Result<BootstrapPlan, AdminError> {
    let prepared = prepared.ok_or_else(|| AdminError::new("nothing was prepared to be signed"))?;
    let operators = operators(&request.operators, request.threshold)?;
    let signatures = signatures(&request.signatures)?;
    let newcomer = node.joining_node(false);
    let plan = cluster_service::plan_bootstrap(
        &node.environment,
        &node.slot,
        &newcomer,
        prepared,
        operators,
        &signatures,
    );
    Ok(plan.await?)
}
