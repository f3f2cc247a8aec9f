//! Background tasks that watch the cluster during a run.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use wire::{Health, Role, ServeOn, SettingsPatch};

use super::claims::Resource;
use super::lock;
use super::state::RunState;
use crate::report::LeaderChange;
use crate::units;

const HEALTH_INTERVAL: Duration = Duration::from_millis(100);
const SECOND: Duration = Duration::from_secs(1);
/// After this many unexpected exits, more faults would only repeat the finding.
const UNEXPECTED_EXITS_MAX: usize = 5;

/// Starts the monitors. Dropping the result stops them.
pub(super) fn start(run: &Arc<RunState>, serve_on: ServeOn) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    if serve_on == ServeOn::Any {
        tasks.spawn(serve_on_any_node(Arc::clone(run)));
    }
    let reports = Arc::new(Mutex::new(vec![None; run.cluster.nodes.len()]));
    for node in 0..run.cluster.nodes.len() {
        if !run.cluster.shape.standby_indexes().contains(&node) {
            tasks.spawn(track_leader(Arc::clone(run), node, Arc::clone(&reports)));
        }
        tasks.spawn(supervise(Arc::clone(run), node));
    }
    if run.cluster.shape.arbiter.is_some() {
        for node in 0..run.cluster.shape.kek_holders() {
            tasks.spawn(send_canaries(Arc::clone(run), node));
        }
    }
    tasks.spawn(sample_cluster(Arc::clone(run)));
    tasks.spawn(show_progress(Arc::clone(run)));
    tasks
}

/// Sets `serve_on` as soon as the cluster supports it, which may be only after an upgrade.
async fn serve_on_any_node(run: Arc<RunState>) {
    let client = &run.cluster.client;
    let patch =
        SettingsPatch { serve_on: wire::Patch::Set(ServeOn::Any), ..SettingsPatch::default() };
    while client.update_settings(&patch).await.is_err() {
        sleep(SECOND).await;
    }
}

async fn track_leader(run: Arc<RunState>, node: usize, reports: Arc<Mutex<Vec<Option<Health>>>>) {
    loop {
        let health = run.cluster.health(node).await;
        {
            let mut reports = lock(&reports);
            reports[node] = health;
            let leader = agreed_leader(&reports, run.cluster.shape.voters());
            if leader != run.leader() {
                let change = LeaderChange { at: run.recorder.now(), node: leader };
                run.observations().leaders.push(change);
            }
        }
        sleep(HEALTH_INTERVAL).await;
    }
}

/// Returns the node that at least half of the voters follow. A node's own claim is not enough,
/// because a partitioned leader does not know that it was replaced.
fn agreed_leader(reports: &[Option<Health>], voters: usize) -> Option<usize> {
    reports.iter().position(|report| {
        let Some(Health { role: Some(Role::Leader | Role::Caretaker), node_id, .. }) = report
        else {
            return false;
        };
        let followers = reports.iter().flatten().filter(|other| other.leader == *node_id);
        2 * followers.count() >= voters
    })
}

/// Records and restarts a node that is down although no fault controls its process.
async fn supervise(run: Arc<RunState>, index: usize) {
    let node = &run.cluster.nodes[index];
    while run.observations().unexpected_exits.len() < UNEXPECTED_EXITS_MAX {
        sleep(SECOND).await;
        if let Some(_claim) = run.claims.try_claim(vec![Resource::Process(index)])
            && !node.is_running()
        {
            let message = format!("{} exited unexpectedly: {}", node.name, node.last_log_line());
            run.print(&message);
            run.observations().unexpected_exits.push(message.into());
            if let Err(error) = run.cluster.start_node(index) {
                return run.stop_early(format!("{} cannot be started: {error}", node.name));
            }
        }
    }
    if !run.stop.is_cancelled() {
        run.stop_early("nodes keep exiting".into());
    }
}

/// Collects state digests, and uses the canary keys so that every leader has to unwrap them.
async fn sample_cluster(run: Arc<RunState>) {
    loop {
        if let Ok(status) = run.cluster.client.cluster().await {
            run.observations().digests.add_status(&status);
        }
        run.canaries.exercise(&run.cluster.client).await;
        sleep(2 * SECOND).await;
    }
}

/// Sends known secrets to a node so often that it has some to forward whenever the arbiter leads.
async fn send_canaries(run: Arc<RunState>, node: usize) {
    let client = run.cluster.client.pinned(node).with_deadline(SECOND);
    loop {
        run.canaries.exercise(&client).await;
        sleep(SECOND / 2).await;
    }
}

async fn show_progress(run: Arc<RunState>) {
    for second in 1..=u64::MAX {
        sleep(SECOND).await;
        let counts = run.recorder.counts();
        let leader = run.leader().map_or("none", |node| &run.cluster.nodes[node].name);
        let total = units::count(counts.total);
        let failed = units::count(counts.failed);
        let status = format!("{total} operations, {failed} failed, leader {leader}");
        // Without a terminal there is no progress bar.
        if run.progress.is_hidden() && second % 10 == 0 {
            run.print(&status);
        }
        run.progress.set_position(second);
        run.progress.set_message(status);
    }
}
