//! Runs a scenario that ends with the loss of every node, disk and HSM under load, and a restore.
//!
//! The nodes are destroyed under [`BackupLoad`], a workload that never undoes a revocation. It either
//! runs during the faults, or starts after the usual mixed workload has ended.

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
use crate::history::{Action, History, Nanos};
use crate::random::Random;
use crate::scenario::TotalLoss;
use crate::workload::{BackupLoad, Caller, Value, WorkloadOptions, decrypt_all};

/// The size of the [`BackupLoad`] that runs between the mixed workload and the loss of the nodes.
const FINAL_CLIENTS: u32 = 12;
const FINAL_RATE: u32 = 100;

/// What happened until every node was destroyed.
struct LostCluster {
    load: BackupLoad,
    history: History,
    lost_at: Nanos,
}

/// Runs the faults under the workload of a total loss.
pub(super) async fn run(
    options: &RunOptions,
    loss: TotalLoss,
    cluster: Cluster,
    canaries: Canaries,
    stop: CancellationToken,
) -> Result<Findings, RunError> {
    let RunOptions { scenario, seed, out, .. } = options;
    let full_backups = cluster.destination().count_full_backups().await?;
    let recorder = Arc::default();
    let load = BackupLoad::start(&cluster, &scenario.workload, &recorder, *seed);
    let run = RunState::new(options, cluster, canaries, recorder, stop);
    let mut monitors = monitor::start(&run, scenario.cluster.serve_on);
    inject_faults(&run, scenario, *seed).await;
    let healed_at = run.recorder.now();

    let mut caller = Caller::new(&run.cluster, RECOVERY_CLIENT, Arc::clone(&run.recorder), *seed);
    let mut violations = Vec::new();
    if let Err(error) = await_new_material(&run, &mut caller).await {
        violations.push(Violation::from(format!("The backup did not catch up: {error}.")));
    }
    continue_load(&run, loss, *seed).await;
    let recovery = recovery::check(&run, &caller).await;
    // The monitors would start the killed nodes again.
    monitors.shutdown().await;
    let lost = lose_cluster(&run, loss, load, *seed).await?;
    save_history(&lost.history, out)?;
    if loss.same_chain && run.cluster.destination().count_full_backups().await? > full_backups {
        violations.push("The cluster started a new chain with a full backup.".to_owned().into());
    }

    let restore = check_restore(&run, options, &lost, Vec::new()).await;
    let LostCluster { history, lost_at, .. } = lost;
    let observations = run.take_observations();
    let bucket = checks::bucket::check(&history, &observations.faults, violations);
    let mut checks = vec![checks::revocation::check(&history), restore, bucket, recovery];
    checks.extend(check_scenario(scenario, &history, &observations, lost_at));
    run.progress.finish_and_clear();
    Ok(Findings { history, observations, checks, healed_at })
}

/// Destroys a cluster whose mixed workload and monitors have stopped, and restores it.
/// `ciphertexts` are those of that workload.
pub(super) async fn check_after_mixed_load(
    run: &RunState,
    options: &RunOptions,
    loss: TotalLoss,
    ciphertexts: Vec<Value>,
) -> Result<CheckResult, RunError> {
    if ciphertexts.is_empty() {
        let reason = "the mixed workload received no ciphertext".into();
        return Ok(CheckResult::inconclusive(Check::Restore, reason));
    }
    run.print("making new keys until the loss");
    let workload =
        WorkloadOptions { clients: FINAL_CLIENTS, rate: FINAL_RATE, ..Default::default() };
    let load = BackupLoad::start(&run.cluster, &workload, &run.recorder, options.seed);
    continue_load(run, loss, options.seed).await;
    let lost = lose_cluster(run, loss, load, options.seed).await?;
    Ok(check_restore(run, options, &lost, ciphertexts).await)
}

async fn continue_load(run: &RunState, loss: TotalLoss, seed: u64) {
    run.stop.run_until_cancelled(await_revocations(run)).await;
    run.stop.run_until_cancelled(sleep(loss.after.pick(&mut Random::new(seed)))).await;
}

async fn lose_cluster(
    run: &RunState,
    loss: TotalLoss,
    mut load: BackupLoad,
    seed: u64,
) -> Result<LostCluster, RunError> {
    if let Some(outage) = loss.outage {
        run.cluster.destination().proxy.set_fault(Some(BucketFault::Outage));
        run.stop.run_until_cancelled(sleep(outage.pick(&mut Random::new(seed)))).await;
    }
    let lost_at = destroy_nodes(run).await?;
    load.stop().await;
    run.probes.close();
    run.probes.wait().await;
    Ok(LostCluster { load, history: run.recorder.take(), lost_at })
}

/// Restores from the bucket, and checks the last workload's data and the `earlier` ciphertexts.
async fn check_restore(
    run: &RunState,
    options: &RunOptions,
    lost: &LostCluster,
    earlier: Vec<Value>,
) -> CheckResult {
    run.print("restoring from the bucket");
    let ClusterDescription { operator_key, ca, .. } = &run.cluster.description;
    let client = match run.cluster.destination().restore(options, operator_key, ca).await {
        Ok(client) => client,
        Err(error) => {
            let violations = vec![error.to_string().into()];
            return CheckResult::new(Check::Restore, "the restore failed".into(), violations);
        }
    };
    run.print("checking every revocation and ciphertext");
    let mut data = lost.load.read_back(&client, &lost.history).await;
    run.progress.set_length(earlier.len() as u64);
    let show_progress = |done| run.progress.set_position(done as u64);
    data.earlier_decryptions = decrypt_all(&client, earlier, show_progress).await;
    checks::restore::check(lost.lost_at, &data)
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
