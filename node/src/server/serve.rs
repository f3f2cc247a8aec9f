//! Starts a member's API listener and background tasks.

use std::sync::Arc;

use api::RestProtocol;
use cluster_service::{CertificateOptions, Outcast, Schedule};
use gateway::http::HttpServer;
use gateway::listener::ServeOptions;
use model_types::LongWait;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::assemble::Member;
use super::failure::Failure;
use super::listeners::Serving;
use super::node::Node;
use super::{admin_requests, certificate, seeds, stage};
use crate::admin::Ask;
use crate::commands::Sysexits;
use crate::config::Backup;

/// How long a removed node keeps running before it exits, so that monitoring can see its status.
const SHOWN_REMOVED: LongWait = LongWait::from_secs(10);

/// The reason for a shutdown that was not caused by an error.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Stopped {
    Told,
    /// The HSM is being replaced: restart to open the new one.
    Replaced,
    /// The node was removed from the cluster: restart and join again.
    Removed,
    /// The cluster's bootstrap was abandoned: restart with an empty data directory.
    Stillborn,
    /// The node was removed, and cannot rejoin without an operator.
    ShutOut(&'static str),
}

/// The API listener and background tasks of a serving member.
pub(super) struct Running {
    pub(super) api: Serving,
    pub(super) loops: JoinSet<()>,
    pub(super) loops_stop: CancellationToken,
    pub(super) cluster_loops: Vec<JoinHandle<()>>,
    /// Signals the cluster service's background tasks to stop.
    pub(super) ending: watch::Sender<bool>,
}

pub(super) fn serve(node: &Node, member: &Member, api: TcpListener) -> Result<Running, Failure> {
    let Member { local, roster, keys, cluster, gateway, router, .. } = member;
    let (ending, ended) = watch::channel(false);
    let cluster_loops = cluster.run(&options(node), &ended);

    let (mut loops, loops_stop) = (JoinSet::new(), CancellationToken::new());
    let (keys, stop) = (keys.clone(), loops_stop.clone());
    loops.spawn(async move {
        stop.run_until_cancelled_owned(keys.keep()).await;
    });
    let (access, stop) = (member.access.clone(), loops_stop.clone());
    loops.spawn(async move {
        stop.run_until_cancelled_owned(access.keep()).await;
    });
    let (warnings, stop) = (node.warnings.clone(), loops_stop.clone());
    let warn = move |trouble: Option<&str>| {
        warnings.tell(cluster_service::Setting::Audit, trouble.map_or(Ok(()), Err));
    };
    let ledger = member.ledger.clone().keep(Box::new(warn));
    loops.spawn(async move {
        stop.run_until_cancelled_owned(ledger).await;
    });
    if node.config.tls.is_none() {
        let (certificates, stop) = (cluster.certificates.clone(), loops_stop.clone());
        let (files, certificate) = (node.dir.certificate(), node.certificate.clone());
        loops.spawn(certificate::take_up(certificates, files, certificate, stop));
    }
    let (roster, dir) = (Arc::clone(roster), Arc::clone(&node.dir));
    loops.spawn(seeds::keep(cluster.clone(), roster, dir, local.clone(), loops_stop.clone()));
    loops.spawn(stage::keep(
        cluster.clone(),
        node.config.peers.advertise.clone(),
        node.stage.clone(),
        loops_stop.clone(),
    ));

    let (stop, asked) = (CancellationToken::new(), gateway.dispatcher().clone());
    let tls = node.certificate.server_config(move || asked.wants_certificates())?;
    let stopped = stop.clone().cancelled_owned();
    let options = ServeOptions {
        idle_timeout: node.config.api_idle_timeout,
        connections_max: node.budget.api,
        ..node.config.api_proxies.serve_options()
    };
    let protocol = RestProtocol { gateway: Some(gateway.clone()) };
    let server = Arc::new(HttpServer::new(router.clone(), protocol, &options));
    let answering =
        gateway::listener::serve(api, tls, server, Arc::new(gateway.clone()), stopped, options);
    let api = Serving { stop, task: tokio::spawn(answering) };
    info!(node = %local.node, cluster = %local.cluster, "serving");
    Ok(Running { api, loops, loops_stop, cluster_loops, ending })
}

fn options(node: &Node) -> cluster_service::Options {
    let certificate = node
        .config
        .tls
        .is_none()
        .then(|| CertificateOptions { current_pem: certificate::kept(node) });
    let schedule = node.config.backup.clone().map(|backup| {
        let Backup { interval, folder, keep, recipients, audit } = backup;
        Schedule { interval, folder, keep, recipients, audit }
    });
    cluster_service::Options { schedule, election_max: node.config.raft.election_max, certificate }
}

/// Waits until the server must stop, and returns the reason.
pub(super) async fn until_ended(
    node: &Node,
    Member { replica, cluster, gateway, .. }: &Member,
    asked: mpsc::Receiver<Ask>,
    Sysexits { sysexits }: Sysexits,
    stop: &CancellationToken,
) -> Result<Stopped, Failure> {
    Ok(tokio::select! {
        () = stop.cancelled() => Stopped::Told,
        () = admin_requests::answer(asked, &node.slot, replica, cluster, gateway.dispatcher()) => Stopped::Replaced,
        outcast = cluster.outcasts.wait() => match outcast {
            Outcast::Removed => Stopped::Removed,
            Outcast::Stillborn => Stopped::Stillborn,
        },
        why = cluster.condition.stays_removed(SHOWN_REMOVED.duration()), if sysexits => Stopped::ShutOut(why),
        // A fatal replica error stops the server without a drain.
        why = replica.fatal() => return Err(Failure::Fatal(why)),
    })
}
