//! Bootstraps or joins a cluster automatically, as configured in `[bootstrap]` or `[join]`.

use std::sync::Arc;
use std::time::Duration;

use cluster_service::{AutoBootstrap, BootstrapStep, GreetingServer, VolumeState};
use model_types::{LongWait, Minting};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::failure::ServerError;
use super::joining::join;
use super::listeners::duplicate_listener;
use super::node::{NodeContext, StartMode};
use super::{bootstrap_files, earlier_backups};
use crate::admin::{AWAITING_REPLACEMENT, Join, read_join_token};
use crate::config::JoinConfig;

/// How often to poll the other nodes listed in the `[bootstrap]` configuration.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The delay after a failed bootstrap. It is long because each attempt creates keys in the HSM.
const RETRY_DELAY: LongWait = LongWait::from_secs(10);
/// How long to keep trying to join a discovered cluster, before going back to polling the nodes
/// listed in `[bootstrap]`.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Bootstraps or joins a cluster automatically. Never completes without a `[bootstrap]` or `[join]`
/// section.
pub(super) async fn bootstrap_or_join(
    node: &NodeContext,
    peers_listener: &TcpListener,
) -> StartMode {
    if let Some(config) = &node.config.join {
        return join_as_configured(node, config).await;
    }
    loop {
        let result = match node.auto_bootstrap() {
            Ok(Some(settings)) => discover_cluster(node, settings, peers_listener).await,
            Ok(None) => std::future::pending().await,
            Err(reason) => Err(reason.into()),
        };
        match result {
            Ok(start_mode) => return start_mode,
            // Keep retrying if the `[bootstrap]` files cannot be read, because the Kubernetes
            // Secret that provides them may be created after the pod starts.
            Err(reason) => report_waiting(node, reason.to_string(), false),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Asks to join until the node is admitted. The token is read for each attempt, because an operator
/// may supply or replace it later.
async fn join_as_configured(node: &NodeContext, config: &JoinConfig) -> StartMode {
    // The list may be shared by all nodes of a site, and a node that is not a member does not answer.
    let mut addresses = config.peers.clone();
    addresses.retain(|address| *address != node.config.peers.advertise);
    loop {
        let token = read_join_token(&config.token_file)
            .map_err(|reason| format!("join.token_file: {reason}"))
            .and_then(|token| {
                node.dir.mark_unfinished().map(|()| token).map_err(|error| error.to_string())
            });
        match token {
            Ok(token) => {
                let request =
                    Join { token: token.to_string(), addresses: addresses.clone(), replace: true };
                if let Some(start_mode) = join(node, &request, Instant::now() + JOIN_TIMEOUT).await
                {
                    return start_mode;
                }
            }
            Err(reason) => report_waiting(node, reason, true),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Polls the other nodes listed in `[bootstrap]`, and answers their polls, until this node either
/// creates a new cluster or is admitted to an existing one.
async fn discover_cluster(
    node: &NodeContext,
    settings: Arc<AutoBootstrap>,
    peers_listener: &TcpListener,
) -> Result<StartMode, ServerError> {
    let returning = is_returning(node);
    let spki = node.keys.identity_spki.clone();
    let peers = cluster_service::non_member_transport(&node.slot, &node.keys, node.budget.peers())?;
    let name = node.config.name.clone();
    let objections = earlier_backups::watch_objection(&node.config);
    let greeting_server = GreetingServer::new(
        name,
        Arc::clone(&settings),
        spki.clone(),
        returning,
        objections.clone(),
    );
    let listener = duplicate_listener(peers_listener)?;
    let stop = CancellationToken::new();
    // Stop the peer listener when this future completes or is dropped.
    let _stop_guard = stop.clone().drop_guard();
    let serving = tokio::spawn({
        let peers = peers.clone();
        let stop = stop.clone();
        async move { peers.serve(listener, Arc::new(greeting_server), stop).await }
    });
    let volume = if returning { VolumeState::Returning } else { VolumeState::Empty };
    let start_mode = loop {
        if !node.auto_bootstrap()?.is_some_and(|fresh| fresh.has_same_config(&settings)) {
            return Err(ServerError::BootstrapFilesChanged);
        }
        let name = &node.config.name;
        let objection = objections.borrow().clone();
        let objection = objection.as_deref();
        let step =
            cluster_service::next_bootstrap_step(&peers, &spki, &settings, name, volume, objection);
        match step.await {
            BootstrapStep::Bootstrap => match bootstrap(node, &settings).await {
                Ok(start_mode) => break start_mode,
                Err(reason) => {
                    report_waiting(node, reason.to_string(), false);
                    tokio::time::sleep(RETRY_DELAY.duration()).await;
                }
            },
            BootstrapStep::Join { token, addresses } => {
                node.set_phase("joining", None);
                node.dir.mark_unfinished()?;
                let join_request = Join { token: token.to_string(), addresses, replace: true };
                if let Some(start_mode) =
                    join(node, &join_request, Instant::now() + JOIN_TIMEOUT).await
                {
                    break start_mode;
                }
            }
            BootstrapStep::Wait { reason, cluster_exists } => {
                report_waiting(node, reason, cluster_exists);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    stop.cancel();
    let _ = serving.await;
    Ok(start_mode)
}

async fn bootstrap(node: &NodeContext, settings: &AutoBootstrap) -> Result<StartMode, ServerError> {
    let file = node.config.bootstrap.as_ref().and_then(|it| it.token_file.as_ref());
    // Check that the file for the cluster's first API token is writable before generating keys in
    // the HSM. Otherwise each failed attempt would leave more keys there.
    if let Some(file) = file {
        bootstrap_files::write_token("", file)?;
    }
    let plan =
        cluster_service::plan_auto_bootstrap(&node.slot, &node.joining_node(false), settings)
            .await?;
    node.dir.mark_unfinished()?;
    if let Some(file) = file {
        bootstrap_files::write_token(&plan.token, file)?;
    }
    info!(cluster = %plan.cluster, "every expected member is empty: this node bootstraps the cluster");
    let minting = node.config.bootstrap.as_ref().map_or(Minting::Within, |it| it.minting);
    Ok(StartMode::Bootstrap { plan: Box::new(plan), minting, reply: None })
}

/// Returns whether this node's volume has ever belonged to a cluster.
fn is_returning(node: &NodeContext) -> bool {
    node.replaced_membership.is_some() || node.dir.was_ever_member()
}

fn report_waiting(node: &NodeContext, why: String, cluster_exists: bool) {
    let is_new = node.stage.borrow().note.as_ref() != Some(&why);
    if is_new {
        if cluster_exists {
            warn!(why, "waiting for a cluster");
        } else {
            info!(why, "waiting for a cluster");
        }
    }
    let phase =
        if node.replaced_membership.is_some() { AWAITING_REPLACEMENT } else { "uninitialised" };
    node.stage.send_modify(|stage| {
        // Report the node as "settled", which lets a rolling deployment move on to the next node,
        // only while there is no cluster to join. A former member is never settled until it has
        // rejoined.
        let settled = !cluster_exists && !is_returning(node);
        (stage.phase, stage.note, stage.settled) = (phase, Some(why), settled);
    });
}
