//! Runs a scenario: starts the cluster and the workload, injects the faults, lets the cluster
//! recover, and checks the result.

mod claims;
mod cluster;
mod destination;
pub(crate) mod dev;
mod error;
mod faults;
mod membership;
mod monitor;
mod nemesis;
mod node;
pub(crate) mod poller;
pub(crate) mod process;
mod recovery;
mod region_loss;
mod state;
mod total_loss;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub use self::cluster::Cluster;
pub use self::error::RunError;
use self::state::{Observations, RunState};
use crate::checks::acme::Certificates;
use crate::checks::secrecy::Canaries;
use crate::checks::signing::ClusterEvents;
use crate::checks::{self, Check, CheckResult, Verdict};
use crate::history::{History, Nanos};
use crate::report::{Report, RunDetails, Statistics};
use crate::scenario::Scenario;
use crate::scenario::schedule::schedule;
use crate::sync::lock;
use crate::workload::{AcmeLoad, KmipLoad, Load, SigningLoad, WorkloadOptions, WorkloadTarget};
use crate::{program, units};

/// How long the cluster may take to become healthy once no fault is active.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(1);
/// The client number of the recovery check in the history, above those of the workload.
const RECOVERY_CLIENT: u32 = 6000;

/// What to run, and where to put the results.
#[derive(Debug)]
pub struct RunOptions {
    pub name: String,
    pub scenario: Scenario,
    pub seed: u64,
    pub binary: PathBuf,
    /// The release on which the cluster starts if the scenario upgrades it.
    pub previous_binary: Option<PathBuf>,
    /// An existing folder for the history and the nodes' logs.
    pub out: PathBuf,
    /// The shell command that repeats the run.
    pub command: String,
}

/// Runs a scenario and saves its history. Cancelling `stop` skips the remaining faults.
pub async fn run(options: &RunOptions, stop: CancellationToken) -> Result<Report, RunError> {
    let RunOptions { scenario, seed, .. } = options;
    let version = program::run(Command::new(&options.binary).arg("--version"))?.trim().to_owned();
    eprintln!("Testing {version} on {}", units::count_of(scenario.cluster.members(), "node"));
    let canaries = Canaries::generate();
    let cluster = Cluster::start(options, Some(canaries.clone())).await?;
    canaries.import(&cluster.client).await.map_err(|error| RunError::Start(error.to_string()))?;

    let unsupported: BTreeSet<_> = (scenario.faults().iter())
        .filter_map(|fault| Some((fault.kind.name(), cluster.check_supported(fault.kind).err()?)))
        .map(|(kind, reason)| format!("warning: the run will be inconclusive: `{kind}` {reason}"))
        .collect();
    for warning in unsupported {
        eprintln!("{warning}");
    }

    let started_at = wire::Time::now();
    let Findings { history, observations, mut checks, healed_at } = match scenario.total_loss {
        Some(loss) if !loss.mixed_workload => {
            total_loss::run(options, loss, cluster, canaries, stop).await?
        }
        Some(_) | None => run_mixed_load(options, cluster, canaries, stop).await?,
    };
    checks.sort_by_key(|result| result.id);

    let nodes = scenario.cluster.members();
    let zones = scenario.cluster.member_zones().cloned().collect();
    Ok(Report {
        verdict: Verdict::overall(&checks),
        scenario: options.name.clone(),
        description: scenario.description.clone(),
        command: options.command.clone(),
        run: Some(RunDetails { seed: *seed, started_at, version, nodes, zones, healed_at }),
        operations: history.0.len(),
        statistics: Statistics::new(&history, &observations.faults),
        faults: observations.faults,
        leaders: observations.leaders,
        checks,
    })
}

/// What a run recorded, and the results of its checks.
struct Findings {
    history: History,
    observations: Observations,
    checks: Vec<CheckResult>,
    /// When the last fault had ended.
    healed_at: Nanos,
}

async fn run_mixed_load(
    options: &RunOptions,
    cluster: Cluster,
    canaries: Canaries,
    stop: CancellationToken,
) -> Result<Findings, RunError> {
    let RunOptions { scenario, seed, out, .. } = options;
    let kmip_load = cluster.start_kmip_load(*seed)?;
    let acme_load = AcmeLoad::start(&cluster, *seed);
    let has_backup = scenario.total_loss.is_some();
    let workload = WorkloadOptions { has_backup, ..scenario.workload.clone() };
    let mut load = Load::mixed(&cluster, &workload, *seed);
    let signing_load = match cluster.signing_token() {
        Some(_) => Some(SigningLoad::start(&cluster, Arc::clone(&load.recorder), *seed).await?),
        None => None,
    };
    let run = RunState::new(options, cluster, canaries, Arc::clone(&load.recorder), stop);
    let mut monitors = monitor::start(&run, scenario.cluster.serve_on);
    inject_faults(&run, scenario, *seed).await;
    let healed_at = run.recorder.now();

    run.print("waiting for the cluster to recover");
    let recovery = recovery::check(&run, &load.caller(&run.cluster, RECOVERY_CLIENT)).await;
    load.stop().await;
    run.probes.close();
    run.probes.wait().await;
    run.print("reading every key back");
    let signatures = match signing_load {
        Some(signing_load) => Some(signing_load.finish().await),
        None => None,
    };
    // ACME ends first, because the audit check waits only for the history's last receipt.
    let certificates = acme_load.finish().await;
    let ((), kmip) = tokio::join!(load.final_reads(&run.cluster), check_kmip(kmip_load));
    monitors.shutdown().await;
    recovery::collect_final_digests(&run).await;

    let history = run.recorder.take();
    run.print(&format!("checking {}", units::count_of(history.0.len(), "operation")));
    save_history(&history, out)?;
    let observations = run.take_observations();
    let mut checks = block_in_place(|| check_records(scenario, &history, &observations, healed_at));
    checks.extend([recovery, kmip, certificates.check()]);
    if let Some(signatures) = signatures {
        let events = ClusterEvents {
            faults: &observations.faults,
            leaders: &observations.leaders,
            token_holders: scenario.cluster.kek_holders(),
            relayed_signatures: observations.relayed_signatures,
        };
        checks.push(signatures.check(&history, events));
    }
    if let Some(coverage) = checks.iter_mut().find(|result| result.id == Check::Coverage) {
        coverage.summary = format!("{}; {} through XKS", coverage.summary, load.xks_successes());
    }
    checks.extend(check_stored_data(&run, &history, &certificates).await);
    if let Some(loss) = scenario.region_loss {
        checks.push(region_loss::check(&run, loss, *seed).await);
    }
    if let Some(loss) = scenario.total_loss {
        checks.push(
            total_loss::check_after_mixed_load(&run, options, loss, load.take_ciphertexts())
                .await?,
        );
    }
    run.progress.finish_and_clear();
    Ok(Findings { history, observations, checks, healed_at })
}

fn save_history(history: &History, out: &Path) -> std::io::Result<()> {
    block_in_place(|| {
        history.save(&out.join("history.jsonl"))?;
        history.save_edn(&out.join("history.edn"))
    })
}

async fn inject_faults(run: &Arc<RunState>, scenario: &Scenario, seed: u64) {
    let schedule = schedule(scenario, seed);
    let duration = scenario.duration().unwrap_or_default();
    let ends = schedule.iter().flatten().map(|fault| fault.start + fault.duration);
    run.progress.set_length(ends.fold(duration, Duration::max).as_secs());
    let is_only = schedule.len() == 1;
    let nemeses: JoinSet<_> =
        schedule.into_iter().map(|faults| nemesis::run(Arc::clone(run), faults, is_only)).collect();
    tokio::join!(nemeses.join_all(), run.stop.run_until_cancelled(sleep(duration)));
    if run.stop.is_cancelled() {
        run.observations().stopped_early.get_or_insert_with(|| "it was interrupted".into());
    }
}

async fn check_kmip(load: Option<KmipLoad>) -> CheckResult {
    match load {
        Some(load) => checks::kmip::check(&load.finish().await),
        None => CheckResult::not_applicable(Check::Kmip, "the cluster started without KMIP".into()),
    }
}

/// Runs the checks that need only what the tool has recorded.
fn check_records(
    scenario: &Scenario,
    history: &History,
    seen: &Observations,
    healed_at: Nanos,
) -> Vec<CheckResult> {
    let mut results = vec![
        checks::linearizability::check(history),
        checks::durability::check(history),
        checks::revocation::check(history),
        checks::planned::check(history, &seen.planned_changes),
        seen.digests.check(scenario.cluster.members()),
    ];
    results.extend(check_scenario(scenario, history, seen, healed_at));
    results.push(checks::corruption::check(&seen.corruptions, &results));
    results
}

/// Checks the reactions and the coverage that the scenario requires.
fn check_scenario(
    scenario: &Scenario,
    history: &History,
    seen: &Observations,
    healed_at: Nanos,
) -> [CheckResult; 2] {
    let expectations = match seen.expectations {
        0 => CheckResult::not_applicable(Check::Expectations, "no fault has any".into()),
        count => {
            let met = count - seen.unmet_expectations.len();
            let summary =
                format!("{met} of {} occurred", units::count_of(count, "expected reaction"));
            CheckResult::new(Check::Expectations, summary, seen.unmet_expectations.clone())
        }
    };
    let coverage = match &seen.stopped_early {
        Some(reason) => {
            CheckResult::inconclusive(Check::Coverage, format!("the run stopped early: {reason}"))
        }
        None => checks::coverage::check(scenario.expect, history, healed_at, &seen.faults),
    };
    [expectations, coverage]
}

/// Runs the checks that read the cluster's audit log and files.
async fn check_stored_data(
    run: &RunState,
    history: &History,
    certificates: &Certificates,
) -> [CheckResult; 2] {
    let client = run.cluster.client_with(RECOVERY_TIMEOUT);
    run.print("comparing the audit log with the history");
    run.progress.set_message("");
    let show_progress = |done, total| {
        run.progress.set_length(total);
        run.progress.set_position(done);
    };
    let serve_on = run.cluster.shape.serve_on;
    let audit = checks::audit::check(&client, history, certificates, serve_on, show_progress).await;
    run.print("searching the nodes' files for plaintext keys");
    run.cluster.finish_arbiter_search();
    let mut paths = vec![run.cluster.folder.path()];
    paths.extend(run.cluster.nodes.iter().map(|node| &*node.log));
    [audit, run.canaries.check(&client, &paths).await]
}
