//! Runs a scenario that ends with the loss of every node, disk and HSM under load, and a restore.
//!
//! With `backup_before_use`, a rotation can take effect after its response, which the model of the
//! linearizability check forbids. These scenarios therefore have their own workload and checks.

use std::fs;
use std::sync::Arc;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::cluster::Cluster;
use super::dev::ClusterDescription;
use super::poller::Poller;
use super::state::RunState;
use super::{
    Findings, RECOVERY_CLIENT, RECOVERY_TIMEOUT, RunError, RunOptions, check_scenario,
    inject_faults, monitor, recovery, save_history,
};
use crate::bucket::BucketFault;
use crate::checks::secrecy::Canaries;
use crate::checks::{self, Check, CheckResult, Violation};
use crate::history::{Action, Nanos};
use crate::random::Random;
use crate::scenario::TotalLoss;
use crate::workload::{BackupLoad, Caller};

pub(super) async fn run(
    options: &RunOptions,
    loss: TotalLoss,
    cluster: Cluster,
    canaries: Canaries,
    stop: CancellationToken,
) -> Result<Findings, RunError> {
    let RunOptions { scenario, seed, out, .. } = options;
    cluster.destination().require_backup_before_use(&cluster).await?;
    let full_backups = cluster.destination().count_full_backups().await?;
    let mut load = BackupLoad::start(&cluster, &scenario.workload, *seed);
    let run = RunState::new(options, cluster, canaries, Arc::clone(&load.recorder), stop);
    let destination = run.cluster.destination();
    let mut monitors = monitor::start(&run, scenario.cluster.serve_on);
    inject_faults(&run, scenario, *seed).await;
    let healed_at = run.recorder.now();

    let mut caller = Caller::new(&run.cluster, RECOVERY_CLIENT, Arc::clone(&run.recorder), *seed);
    let mut violations = Vec::new();
    if let Err(error) = await_new_material(&run, &mut caller).await {
        violations.push(Violation::from(format!("The backup did not catch up: {error}.")));
    }
    run.stop.run_until_cancelled(await_revocations(&run)).await;
    let mut random = Random::new(*seed);
    run.stop.run_until_cancelled(sleep(loss.after.pick(&mut random))).await;
    let recovery = recovery::check(&run, &caller).await;
    // The monitors would start the killed nodes again.
    monitors.shutdown().await;
    if let Some(outage) = loss.outage {
        destination.proxy.set_fault(Some(BucketFault::Outage));
        run.stop.run_until_cancelled(sleep(outage.pick(&mut random))).await;
    }
    let lost_at = destroy_nodes(&run).await?;
    load.stop().await;
    run.probes.close();
    run.probes.wait().await;
    let history = run.recorder.take();
    save_history(&history, out)?;
    if loss.same_chain && destination.count_full_backups().await? > full_backups {
        violations.push("The cluster started a new chain with a full backup.".to_owned().into());
    }

    run.print("restoring from the bucket");
    let ClusterDescription { operator_key, ca, .. } = &run.cluster.description;
    let restore = match destination.restore(options, operator_key, ca).await {
        Ok(client) => {
            run.print("checking every revocation and ciphertext");
            checks::restore::check(lost_at, &load.read_back(&client, &history).await)
        }
        Err(error) => {
            let violations = vec![error.to_string().into()];
            CheckResult::new(Check::Restore, "the restore failed".into(), violations)
        }
    };
    let observations = run.take_observations();
    let bucket = checks::bucket::check(&history, &observations.faults, violations);
    let mut checks = vec![checks::revocation::check(&history), restore, bucket, recovery];
    checks.extend(check_scenario(scenario, &history, &observations, lost_at));
    run.progress.finish_and_clear();
    Ok(Findings { history, observations, checks, healed_at })
}

/// Waits until the creations and rotations that were acknowledged so far have taken effect.
async fn await_new_material(run: &RunState, caller: &mut Caller) -> Result<(), RunError> {
    let history = run.recorder.history();
    let poller = Poller::new(RECOVERY_TIMEOUT);
    for (key, operations) in history.by_key() {
        let versions = operations.iter().filter(|operation| {
            matches!(operation.action, Action::Create | Action::Rotate) && operation.outcome.is_ok()
        });
        let newest = versions.count();
        if newest == 0 || !BackupLoad::is_never_revoked(key) {
            continue;
        }
        loop {
            let (outcome, value) = caller.encrypt(0, key, 1).await;
            if value.is_some_and(|value| value.version as usize >= newest) {
                break;
            }
            poller.retry(format!("{key} has v{newest}, but encrypting gives `{outcome}`")).await?;
        }
    }
    Ok(())
}

/// Gives a slow machine time for each kind of revocation, without which P9 is inconclusive.
async fn await_revocations(run: &RunState) {
    let poller = Poller::new(RECOVERY_TIMEOUT);
    loop {
        let history = run.recorder.history();
        let acknowledged = history.0.iter().filter(|operation| operation.outcome.is_ok());
        let actions: Vec<_> = acknowledged.map(|operation| operation.action).collect();
        if checks::restore::missing_revocation(&actions).is_none()
            || poller.retry("").await.is_err()
        {
            return;
        }
    }
}

/// Kills all nodes at once, and deletes their disks and HSMs. Returns the time of the kill.
async fn destroy_nodes(run: &RunState) -> Result<Nanos, RunError> {
    let cluster = &run.cluster;
    let all: Vec<_> = (0..cluster.nodes.len()).collect();
    let lost_at = run.recorder.now();
    cluster.kill(&all).await?;
    // A mounted file system cannot be deleted, but the restore does not read it either.
    for node in cluster.nodes.iter().filter(|node| node.file_system.is_none()) {
        fs::remove_dir_all(node.config.parent().expect("a file has a folder"))?;
    }
    run.print("destroyed every node, disk and HSM");
    Ok(lost_at)
}
