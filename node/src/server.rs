//! The server's lifecycle: open its resources, bootstrap or join a cluster, assemble the services,
//! serve, and drain.

mod admin_requests;
mod api_probe;
mod assemble;
mod auto_bootstrap;
mod awaiting_pin;
mod bootstrap_files;
mod certificate;
mod descriptors;
mod drain;
mod earlier_backups;
mod failure;
mod joining;
mod listeners;
mod membership;
mod metrics_listener;
mod node;
mod open;
mod peer_router;
mod plain_http;
mod protocols;
mod recovery;
mod restore_pause;
mod seeds;
mod serve;
mod signals;
mod signing_members;
mod stage;
mod waiting;

use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::commands::Sysexits;
use crate::config::Config;
use crate::environment;
use crate::logging::{self, print_exit_reason};
use assemble::assemble;
use drain::drain;
use failure::ServerError;
use membership::wait_for_membership;
use node::StartMode;
use open::{OpenedNode, open};
use serve::{StopReason, serve, wait_for_stop};
use signals::{reload_on_hangup, shut_down_on_signals, watch_log};

/// The time limit for a graceful shutdown after a panic.
const PANIC_DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long shutdown waits for calls in progress in the PKCS#11 module.
const HSM_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    config: Config,
    sysexits: Sysexits,
    panicked: watch::Receiver<Option<String>>,
) -> ExitCode {
    let stop = CancellationToken::new();
    tokio::spawn(shut_down_on_panic(panicked.clone(), stop.clone()).boxed());
    let mut future = Box::pin(run_node(config, sysexits, &stop, &panicked));
    let result = panics::contain_future(future.as_mut()).await;
    let result = result.unwrap_or_else(|panicked| Err(ServerError::Panicked(panicked.0)));
    let unhandled = panicked.borrow().clone();
    let failure = match result {
        Ok(StopReason::Requested) => match unhandled {
            Some(message) => ServerError::Panicked(message),
            None => return ExitCode::SUCCESS,
        },
        Ok(StopReason::RemovedPermanently(why)) => ServerError::Removed(why),
        Ok(
            StopReason::Replaced
            | StopReason::Removed
            | StopReason::BootstrapAbandoned
            | StopReason::Restoring,
        ) => {
            // A signal that arrived during the drain would be lost in the restart.
            if stop.is_cancelled() && unhandled.is_none() {
                return ExitCode::SUCCESS;
            }
            logging::shutdown();
            ServerError::Restart(environment::restart())
        }
        Err(failure) => failure,
    };
    error!(why = %failure, "the server stops");
    print_exit_reason(format_args!("strongroom server: {failure}"));
    sysexits.code(failure.exit_kind())
}

async fn shut_down_on_panic(
    mut panicked: watch::Receiver<Option<String>>,
    stop: CancellationToken,
) {
    if panicked.wait_for(Option::is_some).await.is_ok() {
        stop.cancel();
    }
}

async fn run_node(
    config: Config,
    sysexits: Sysexits,
    stop: &CancellationToken,
    panicked: &watch::Receiver<Option<String>>,
) -> Result<StopReason, ServerError> {
    shut_down_on_signals(stop)?;
    let Some(opened) = open(config, stop).await? else { return Ok(StopReason::Requested) };
    let slot = opened.node.slot.clone();
    let result = Box::pin(serve_as_member(opened, sysexits, stop, panicked)).await;
    // Close the HSM on every exit path: exiting while a thread is inside a PKCS#11 module can crash
    // the process.
    let _ = timeout(HSM_CLOSE_TIMEOUT, slot.close()).await;
    result
}

async fn serve_as_member(
    opened: OpenedNode,
    sysexits: Sysexits,
    stop: &CancellationToken,
    panicked: &watch::Receiver<Option<String>>,
) -> Result<StopReason, ServerError> {
    let OpenedNode { node, local, api, peers, optional, mut requests } = opened;
    reload_on_hangup(node.config.clone(), node.certificate.clone(), node.warnings.clone())?;
    tokio::spawn(watch_log(node.warnings.clone(), stop.clone()).boxed());
    let start_mode = match local {
        Some(local) => Some(StartMode::Resume(local)),
        None => {
            let vault = protocols::serve_before_init(&node, optional.vault.as_ref())?;
            let start_mode = tokio::select! {
                start_mode = wait_for_membership(&node, (api.as_ref(), &peers), &mut requests, stop) => start_mode,
                () = restore_pause::requested(node.dir.path()) => return Ok(StopReason::Restoring),
            };
            if let Some(listener) = vault {
                listener.shutdown().await;
            }
            start_mode?
        }
    };
    let Some(start_mode) = start_mode else { return Ok(StopReason::Requested) };
    let member = assemble(&node, start_mode, peers).await?;
    let running = serve(&node, &member, api, optional)?;
    let stopped = {
        let future = pin!(wait_for_stop(&node, &member, requests, sysexits, stop));
        match panics::contain_future(future).await {
            // A fatal Raft or storage error skips the graceful shutdown: the node stops as if it
            // had crashed.
            Ok(ended) => Ok(ended?),
            Err(panicked) => Err(ServerError::Panicked(panicked.0)),
        }
    };
    if member.cluster.condition.is_drain_requested() {
        // The caller of `strongroom drain` sends SIGTERM next, which a restart could lose.
        stop.cancel();
    }
    let local = member.local_membership.clone();
    let draining = drain(node.slot.clone(), member, running);
    if stopped.is_err() || panicked.borrow().is_some() {
        // Put a time limit on the graceful shutdown, which could otherwise wait forever for the
        // task that panicked.
        let _ = Box::pin(timeout(PANIC_DRAIN_TIMEOUT, draining)).await;
    } else {
        Box::pin(draining).await;
    }
    let stopped = stopped?;
    match stopped {
        StopReason::Requested
        | StopReason::Replaced
        | StopReason::Restoring
        | StopReason::RemovedPermanently(_) => {}
        StopReason::Removed => {
            node.dir.leave(&local)?;
            info!(node = %local.node, name = local.name, "this node was removed: its data was moved aside, and it will join again");
        }
        StopReason::BootstrapAbandoned => {
            node.dir.discard_bootstrap()?;
            warn!(
                cluster = %local.cluster,
                "a volume was lost during bootstrap, before the cluster was used: it is given \
                 up, and the expected members will bootstrap a new one"
            );
        }
    }
    Ok(stopped)
}
