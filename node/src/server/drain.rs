//! The end of a member, in the reverse order of its beginning: send callers elsewhere, hand the leadership
//! over, let requests finish, then stop what they stood on.
//!
//! Requests are served until those who send them know better, which takes a moment: they ask now and then.
//! All of it is over within ten seconds, after which many an orchestrator kills.

use std::time::Duration;

use cluster_service::ClusterServices;
use hsm::Slot;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use super::assemble::Member;
use super::serve::Running;

const DRAIN: Duration = Duration::from_secs(10);
/// For those who steer callers and ask every two seconds: they act on the second refusal.
const STEER: Duration = Duration::from_secs(5);
/// Left for the disk, when callers notice nothing any more.
const CLOSE: Duration = Duration::from_secs(2);
const SERVE: Duration = DRAIN.saturating_sub(CLOSE);

pub(super) async fn drain(slot: Slot, member: Member, mut running: Running) {
    let Member { cluster, replica, wire, .. } = member;
    info!("draining");
    let began = Instant::now();
    cluster.condition.drain();
    let known = timeout_at(began + STEER, callers_are_gone(&cluster));
    let handed = timeout_at(began + SERVE, hand_over(&cluster));
    let _ = tokio::join!(known, handed);
    if timeout_at(began + SERVE, running.api.end()).await.is_err() {
        warn!("requests that were still under way are given up");
    }
    running.loops_stop.cancel();
    let _ = running.ending.send(true);
    while running.loops.join_next().await.is_some() {}
    for task in running.cluster_loops {
        let _ = task.await;
    }
    wire.end().await;
    replica.stop().await;
    slot.close().await;
    info!("stopped");
}

async fn hand_over(cluster: &ClusterServices) {
    if cluster.leadership.is_here() {
        match cluster.leadership.hand_over().await {
            Some(to) => info!(%to, "leadership was handed over"),
            None => warn!("no other voter took the leadership over"),
        }
    }
}

/// Waits until nobody is told any more to send callers here.
async fn callers_are_gone(cluster: &ClusterServices) {
    const LOOK: Duration = Duration::from_millis(50);
    while !cluster.condition.steering().is_over() {
        sleep(LOOK).await;
    }
}
