//! Runs the scheduled faults of one nemesis: waits for each start time, chooses and claims the
//! targets, injects the fault and records it.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::RunError;
use super::claims::{Claim, Resource};
use super::faults::Injection;
use super::membership::PROMOTION_TIMEOUT;
use super::poller::Poller;
use super::state::RunState;
use crate::checks::planned::PlannedChange;
use crate::report::{FaultCategory, FaultRecord};
use crate::scenario::fault::FaultKind;
use crate::scenario::schedule::ScheduledFault;
use crate::scenario::target::Target;

/// How long a fault waits for a leader, and for other faults to release its targets. A fault that
/// replaces a member holds its target until the new member votes.
const START_TIMEOUT: Duration = PROMOTION_TIMEOUT.saturating_add(Duration::from_mins(3));
/// The time for clients to finish the retries that earlier faults caused.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// What the faults in which a fault is nested have done to the cluster.
#[derive(Clone, Default)]
pub(super) struct OuterFaults {
    /// The nodes that a nested fault neither targets nor sends requests to.
    pub(super) targets: Vec<usize>,
    /// Whether a fault with `peers` is active. It takes no node out of the cluster, but may keep a
    /// restarted node from reaching the leader.
    pub(super) has_link_fault: bool,
}

/// The nodes that were chosen for one fault.
pub(super) struct FaultNodes {
    pub(super) targets: Vec<usize>,
    /// The nodes at the other end of the links that a network fault affects.
    pub(super) peers: Vec<usize>,
}

/// Runs `faults` in order. With `is_only`, no other nemesis is running.
pub(super) async fn run(run: Arc<RunState>, faults: Vec<ScheduledFault>, is_only: bool) {
    let started = Instant::now();
    for scheduled in faults {
        // A nemesis that is behind its schedule catches up by halving its gaps.
        let due = (started + scheduled.start).max(Instant::now() + scheduled.gap / 2);
        if run.stop.run_until_cancelled(sleep_until(due)).await.is_none() {
            return;
        }
        // The next fault may erase what the previous one left in memory.
        run.cluster.search_arbiter_memory();
        let result = if is_only || scheduled.fault.alone {
            let _alone = run.active_faults.write().await;
            run_alone(&run, &scheduled).await
        } else {
            let _shared = run.active_faults.read().await;
            run_fault(&run, &scheduled, &OuterFaults::default()).await.map(drop)
        };
        if let Err(error) = result {
            run.stop_early(format!("{}: {error}", scheduled.fault.kind.description()));
        }
    }
}

/// Runs a fault on a healthy cluster. Only then can a failed request be blamed on a planned leader
/// change, or on the signing token.
async fn run_alone(run: &RunState, scheduled: &ScheduledFault) -> Result<(), RunError> {
    let healthy = run.stop.run_until_cancelled(run.cluster.await_healthy(super::RECOVERY_TIMEOUT));
    let Some(()) = healthy.await.transpose()? else { return Ok(()) };
    let kind = scheduled.fault.kind;
    let is_simple = scheduled.fault.during.is_empty();
    let stops_nodes = matches!(kind, FaultKind::Restart {} | FaultKind::Upgrade {});
    // Only a cluster of three or more nodes keeps its quorum while one node is stopped.
    let is_planned = is_simple
        && (matches!(kind, FaultKind::TransferLeader {})
            || stops_nodes && run.cluster.shape.voters() >= 3);
    let follows_fault = run.observations().faults.last().is_some_and(|it| it.kind != kind.name());
    if (is_planned || is_simple && kind.needs_signing_token()) && follows_fault {
        sleep(SETTLE_TIME).await;
        // Check again: if the previous fault stalled the backup, the status needs over a second to
        // show that as a lag.
        run.cluster.await_healthy(super::RECOVERY_TIMEOUT).await?;
    }
    let record = run_fault(run, scheduled, &OuterFaults::default()).await?;
    if is_planned && record.not_run.is_none() {
        let stopped_node = record.nodes.first().copied().filter(|_| stops_nodes);
        let change = PlannedChange { during: record.started..record.ended, stopped_node };
        run.observations().planned_changes.push(change);
        // Requests that began during the change must finish before another fault can hit them.
        run.recorder.await_current_operations().await;
    }
    Ok(())
}

/// Runs one fault and records it. The future is boxed because nesting makes this function
/// recursive.
pub(super) fn run_fault<'a>(
    run: &'a RunState,
    scheduled: &'a ScheduledFault,
    outer: &'a OuterFaults,
) -> Pin<Box<dyn Future<Output = Result<FaultRecord, RunError>> + Send + 'a>> {
    Box::pin(async move {
        let kind = scheduled.fault.kind;
        let now = run.recorder.now();
        let mut record = FaultRecord {
            kind: kind.name().to_owned(),
            category: kind.category(),
            description: kind.description(),
            nodes: Vec::new(),
            hit_leader: false,
            planned: scheduled.start.as_nanos().try_into().expect("at most a few days"),
            started: now,
            ended: now,
            not_run: None,
            observations: Vec::new(),
        };
        let mut result = async {
            run.cluster.check_supported(kind)?;
            let (nodes, _claim) = claim_targets(run, scheduled, &outer.targets).await?;
            Injection::new(run, scheduled, &nodes, outer, &mut record).await?.run().await
        }
        .await;
        if let Err(RunError::Unsupported(reason)) = result {
            run.print(&format!("{} was not run: {reason}", record.description));
            (record.not_run, record.hit_leader, result) = (Some(reason), false, Ok(()));
        }
        run.observations().faults.push(record.clone());
        result.map(|()| record)
    })
}

async fn claim_targets<'a>(
    run: &'a RunState,
    scheduled: &ScheduledFault,
    outer_targets: &[usize],
) -> Result<(FaultNodes, Claim<'a>), RunError> {
    let fault = &scheduled.fault;
    let poller = Poller::new(START_TIMEOUT);
    // A nested fault skips the queue, because the faults in the queue may be waiting for the
    // resources of its outer fault.
    let queues =
        outer_targets.is_empty() && resources(fault.kind, &[0]).contains(&Resource::Process(0));
    let _turn = if queues { Some(run.claim_queue.lock().await) } else { None };
    let shape = &run.cluster.shape;
    let peers = fault.peers.as_ref().unwrap_or(&Target::All);
    let needs_leader = fault.target.depends_on_leader() || peers.depends_on_leader();
    loop {
        // Choose the targets again on each attempt, because the leader may have changed. An arbiter
        // that leads is about to hand over.
        let leader =
            run.leader().filter(|leader| *leader < shape.nodes && !outer_targets.contains(leader));
        if let Some(leader) = leader.or((!needs_leader).then_some(0)) {
            let targets = fault.target.resolve(leader, shape, outer_targets, scheduled.seed);
            let excluded = if fault.peers.is_some() { &targets[..] } else { &[] };
            let peers = peers.resolve(leader, shape, excluded, scheduled.seed);
            if targets.is_empty() {
                return Err(RunError::Unsupported("no node matches its target".into()));
            }
            if peers.is_empty() {
                return Err(RunError::Unsupported("no other node matches its peers".into()));
            }
            if fault.kind.needs_ordinary_voter() && targets[0] >= shape.nodes {
                return Err(RunError::Unsupported("cannot target a standby or an arbiter".into()));
            }
            if let Some(claim) = run.claims.try_claim(resources(fault.kind, &targets)) {
                return Ok((FaultNodes { targets, peers }, claim));
            }
        }
        if run.stop.is_cancelled() {
            return Err(RunError::Unsupported("the run stopped early".into()));
        }
        poller.retry("there is no leader, or another fault holds the targets").await?;
    }
}

fn resources(kind: FaultKind, nodes: &[usize]) -> Vec<Resource> {
    let each = |resource: fn(usize) -> Resource| nodes.iter().copied().map(resource);
    if kind.destroys_data() {
        return each(Resource::Process).chain([Resource::DataLoss]).collect();
    }
    match kind.category() {
        _ if matches!(kind, FaultKind::SlowDisk { .. }) => each(Resource::DiskSpeed).collect(),
        FaultCategory::Bucket => vec![Resource::Bucket],
        FaultCategory::Clock => each(Resource::Clock).collect(),
        FaultCategory::Process | FaultCategory::Disk | FaultCategory::Hsm => {
            each(Resource::Process).collect()
        }
        _ if matches!(kind, FaultKind::Restart {} | FaultKind::Upgrade {}) => {
            each(Resource::Process).collect()
        }
        FaultCategory::Network | FaultCategory::Maintenance => Vec::new(),
    }
}
