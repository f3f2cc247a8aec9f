//! Checks that the cluster returns to full service after the last fault.

use tokio::time::Instant;

use super::poller::Poller;
use super::state::RunState;
use super::{RECOVERY_TIMEOUT, RunError};
use crate::checks::{Check, CheckResult};
use crate::history::Outcome;
use crate::units;
use crate::workload::Caller;

pub(super) async fn check(run: &RunState, caller: &Caller) -> CheckResult {
    let started = Instant::now();
    let result = await_recovery(run, caller).await;
    let mut violations = std::mem::take(&mut run.observations().unexpected_exits);
    let summary = match result {
        Ok(()) => format!("healthy {} after the last fault", units::duration(started.elapsed())),
        Err(error) => {
            violations.insert(0, error.to_string().into());
            "the cluster did not recover".into()
        }
    };
    CheckResult::new(Check::Recovery, summary, violations)
}

async fn await_recovery(run: &RunState, caller: &Caller) -> Result<(), RunError> {
    run.cluster.await_healthy(RECOVERY_TIMEOUT).await?;
    let poller = Poller::new(RECOVERY_TIMEOUT);
    for (index, node) in run.cluster.nodes.iter().enumerate().take(run.cluster.shape.kek_holders())
    {
        while let outcome @ (Outcome::Refused(_) | Outcome::Unknown) =
            caller.create(index, &format!("probe-{}", run.recorder.now())).await
        {
            poller.retry(format!("creating a key through {} gives `{outcome}`", node.name)).await?;
        }
    }
    // The final reads should use keys that the last KEK rotation has rewrapped.
    while !run.cluster.client.cluster().await.is_ok_and(|it| it.kek.rewrapped == it.kek.total) {
        poller.retry("some keys are not rewrapped under the newest KEK").await?;
    }
    Ok(())
}

/// Polls the idle cluster until all nodes report a state digest for the same, newest log index.
pub(super) async fn collect_final_digests(run: &RunState) {
    let poller = Poller::new(RECOVERY_TIMEOUT / 2);
    let mut last_index = None;
    while poller.retry("").await.is_ok() {
        let Ok(status) = run.cluster.client.cluster().await else { continue };
        let target = *last_index.get_or_insert(status.commit_index);
        let digests = &mut run.observations().digests;
        digests.add_status(&status);
        let is_current = status.nodes.iter().all(|node| node.applied_index >= Some(target));
        if is_current && digests.has_converged(run.cluster.nodes.len()) {
            return;
        }
    }
}
