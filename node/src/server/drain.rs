//! Graceful shutdown: fail readiness checks, transfer leadership, finish requests, then stop the
//! components in reverse order.
//!
//! The node keeps serving until load balancers have noticed. Shutdown takes at most ten seconds,
//! after which many orchestrators kill the process.

use std::time::Duration;

use cluster_service::ClusterServices;
use hsm::Slot;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use super::assemble::AssembledNode;
use super::listeners::ListenerTask;
use super::serve::RunningTasks;

const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for load balancers, which typically probe every two seconds and react to the
/// second failure.
const LOAD_BALANCER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time reserved for closing storage after the API has stopped.
const STORAGE_CLOSE_TIME: Duration = Duration::from_secs(2);
const SERVE_TIMEOUT: Duration = DRAIN_TIMEOUT.saturating_sub(STORAGE_CLOSE_TIME);

pub(super) async fn drain(slot: Slot, member: AssembledNode, mut running: RunningTasks) {
    let AssembledNode { cluster, replica, peer_listener, span_exporter, .. } = member;
    info!("draining");
    let started_at = Instant::now();
    cluster.condition.drain();
    let deregistered =
        timeout_at(started_at + LOAD_BALANCER_TIMEOUT, wait_for_load_balancers(&cluster));
    let transferred = timeout_at(started_at + SERVE_TIMEOUT, hand_over(&cluster));
    let _ = tokio::join!(deregistered, transferred);
    let listeners = running.listeners.into_iter();
    let listeners = futures_util::future::join_all(listeners.map(ListenerTask::shutdown));
    if timeout_at(started_at + SERVE_TIMEOUT, listeners).await.is_err() {
        warn!("abandoning the requests that are still in progress");
    }
    running.tasks_stop.cancel();
    let _ = running.cluster_tasks_stop.send(true);
    while running.tasks.join_next().await.is_some() {}
    for task in running.cluster_tasks {
        let _ = task.await;
    }
    peer_listener.shutdown().await;
    replica.stop().await;
    slot.close().await;
    if let Some(exporter) = span_exporter {
        exporter.stop().await;
    }
    info!("stopped");
}

async fn hand_over(cluster: &ClusterServices) {
    if cluster.leadership.is_leader() {
        match cluster.leadership.hand_over().await {
            Some(to) => info!(%to, "leadership was handed over"),
            None => warn!("no other voter took over as leader"),
        }
    }
}

/// Waits until load balancers have stopped sending clients to this node.
async fn wait_for_load_balancers(cluster: &ClusterServices) {
    const POLL_INTERVAL: Duration = Duration::from_millis(50);
    while !cluster.condition.readiness_probes().is_out_of_rotation() {
        sleep(POLL_INTERVAL).await;
    }
}
