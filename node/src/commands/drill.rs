//! `backup drill`: rehearses the loss of every node and HSM, on a machine outside the cluster.
//!
//! It restores a backup into a temporary node with a recovery kit, and unwraps every key version.
//! Only `--record` contacts the cluster.

mod staleness;
mod target;
mod temporary_node;
#[cfg(test)]
mod tests;
mod versions;

use std::path::Path;
use std::process::ExitCode;

use backup_store::{BackupFailure, LoadedBackup};
use cli::backup::Drill;
use cli::{CliError, GlobalOptions, facts};
use crypto::kit::KitPrivateKey;
use model_types::limits::DRILL_FAILURE_MAX;
use model_types::{ClusterId, KitId};
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use self::staleness::{LiveBackup, Staleness};
pub(super) use self::temporary_node::create_slot;
use self::temporary_node::with_restored_node;
use self::versions::{UnwrapResults, unwrap_all};
use super::backup_source::{self, Coverage, Purpose};
use super::key_counts::describe_linked;
use super::kits::check_kit;
use crate::logging::print_stderr;

#[derive(Default, Serialize)]
struct DrillReport {
    passed: bool,
    failure: Option<String>,
    cluster_id: String,
    lineage_id: String,
    index: u64,
    state_digest: String,
    kit: String,
    epochs: Vec<u32>,
    #[serde(flatten)]
    results: UnwrapResults,
    #[serde(flatten)]
    coverage: Option<Coverage>,
}

pub(crate) async fn run(options: Drill, global: &GlobalOptions) -> ExitCode {
    drill(options, global).await.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS)
}

async fn drill(options: Drill, global: &GlobalOptions) -> Result<(), CliError> {
    // Report mistakes in the arguments before the long work.
    let state = options.backup.state;
    if options.record && (state.accept_incomplete || state.until.is_some()) {
        let message = "--record cannot be used with --accept-incomplete or --until, because a \
                       damaged backup could be recorded as a passed drill";
        return Err(CliError::local(message));
    }
    let client = options.record.then(|| global.client()).transpose()?;
    let kit = cli::kit::combine(&options.shares)?;
    let identities =
        backup_source::identities(&options.backup.identity).map_err(CliError::local)?;
    let source = &options.backup.file;
    let scratch = options.backup.scratch.unwrap_or_else(std::env::temp_dir);
    // Ask first, because the cluster goes on storing changes while the drill runs.
    let live = match &client {
        Some(client) => client.cluster().await.map(Some),
        None => Ok(None),
    };
    print_stderr("[1/4] decrypting and verifying the backup");
    let live_cluster = live.iter().flatten().find_map(|live| ClusterId::parse(&live.cluster_id));
    let purpose = live_cluster.map_or(Purpose::Verify, Purpose::DrillLive);
    let scratch_file = || backup_source::scratch_file(&scratch);
    let loaded = tokio::task::block_in_place(|| {
        backup_source::read(source, &identities, state, purpose, &scratch_file)
    });

    // No file has had a name so far, so a signal could simply end the process.
    let stop = catch_signals().map_err(CliError::local)?;
    let mut report = match loaded {
        Ok((backup, coverage)) => {
            coverage.print_warnings();
            let stop = stop.clone();
            let rehearsal =
                tokio::task::spawn_blocking(move || rehearse(&backup, &kit, &scratch, &stop));
            DrillReport { coverage: Some(coverage), ..rehearsal.await.map_err(CliError::local)?? }
        }
        Err(BackupFailure::Damaged(failure)) => DrillReport {
            failure: Some(failure),
            kit: KitId(kit.id()).to_string(),
            ..DrillReport::default()
        },
        Err(BackupFailure::Inconclusive(cause)) => return Err(CliError::local(cause)),
    };
    if let Ok(Some(live)) = &live
        && report.passed
    {
        report.compare_with(&LiveBackup::from_status(live.clone()), source);
    }
    let shown = global.show(&report, |report| facts(report.facts()));
    if let Some(client) = client {
        let record = async {
            // Without the comparison, an abandoned destination could be recorded as passed.
            let live = live?;
            let mut result = report.to_record();
            result.target = live.and_then(|live| {
                tokio::task::block_in_place(|| target::tested(&report, &live, source, &identities))
            });
            // A damaged backup does not tell which cluster made it, so it counts as this one's.
            if !report.is_backup_identified() {
                let status = client.cluster().await?;
                result.lineage_id = status.lineage_id;
                result.cluster_id = status.cluster_id;
                result.state_digest = hex::encode([0; 32]);
            }
            client.record_drill(&result).await
        };
        let recorded = stop.run_until_cancelled(record).await;
        let recorded = recorded.ok_or_else(|| CliError::local("interrupted while recording"))?;
        recorded.inspect_err(|_| print_stderr("the drill is over, but recording it failed"))?;
        print_stderr("recorded the result in the cluster's audit log");
    }
    shown?;
    match report.failure {
        None => Ok(()),
        Some(failure) => Err(CliError::Rejected(format!("the drill failed: {failure}"))),
    }
}

/// Makes the signals that would end the process cancel a token instead, so that it can clean up.
fn catch_signals() -> std::io::Result<CancellationToken> {
    let stop = CancellationToken::new();
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::quit()] {
        let mut signals = signal(kind)?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signals.recv().await;
            stop.cancel();
            print_stderr("stopping and cleaning up");
        });
    }
    // A drill that loses its terminal runs to its end. The handler outlives the stream.
    drop(signal(SignalKind::hangup())?);
    Ok(stop)
}

/// Runs the drill in a new directory inside `scratch`. An error means that it has no result.
fn rehearse(
    backup: &LoadedBackup,
    kit: &KitPrivateKey,
    scratch: &Path,
    stop: &CancellationToken,
) -> Result<DrillReport, CliError> {
    let summary = &backup.summary;
    let mut report = DrillReport {
        cluster_id: summary.cluster.to_string(),
        lineage_id: summary.lineage.to_string(),
        index: summary.index,
        state_digest: summary.digest.clone(),
        kit: KitId(kit.id()).to_string(),
        ..DrillReport::default()
    };
    let directory =
        tempfile::TempDir::with_prefix_in("strongroom-drill-", scratch).map_err(CliError::local)?;
    print_stderr("[2/4] decrypting the KEKs with the recovery kit");
    let outcome =
        check_kit(&backup.records, kit).map_err(BackupFailure::Damaged).and_then(|epochs| {
            report.epochs = epochs;
            print_stderr(format_args!("[3/4] restoring into {}", directory.path().display()));
            with_restored_node(directory.path(), backup, kit, stop, |records, slot| {
                print_stderr("[4/4] unwrapping every key version");
                unwrap_all(records, slot, summary.lineage, stop)
            })
        });
    directory.close().map_err(|error| {
        CliError::local(format_args!("cannot remove the temporary node: {error}"))
    })?;
    check_stop(stop).map_err(CliError::local)?;
    match outcome {
        Ok(results) => {
            report.failure = results.failure();
            report.results = results;
        }
        Err(BackupFailure::Damaged(failure)) => report.failure = Some(failure),
        Err(BackupFailure::Inconclusive(cause)) => {
            return Err(CliError::local(format_args!(
                "the drill has no result, because this machine could not run a temporary node in {}: {cause}",
                scratch.display()
            )));
        }
    }
    report.passed = report.failure.is_none();
    Ok(report)
}

fn check_stop(stop: &CancellationToken) -> Result<(), String> {
    if stop.is_cancelled() { Err("the drill was interrupted".into()) } else { Ok(()) }
}

impl DrillReport {
    fn is_backup_identified(&self) -> bool {
        !self.cluster_id.is_empty()
    }

    /// Fails the drill if a restore from `source` would lose changes that the cluster has stored.
    fn compare_with(&mut self, live: &LiveBackup, source: &Path) {
        let Some(coverage) = &self.coverage else { return };
        if coverage.full_backup.is_none() {
            return;
        }
        let is_destination = live.is_destination(source);
        match live.compare(is_destination, &self.cluster_id, self.index, coverage.complete_at) {
            Staleness::Current => {}
            Staleness::LaggingCopy(lag) => {
                print_stderr(format_args!("note: {} counts as a copy: {lag}", source.display()));
            }
            Staleness::Stale(failure) => {
                self.failure = Some(failure);
                self.passed = false;
            }
        }
    }

    fn facts(&self) -> Vec<(&'static str, String)> {
        let UnwrapResults { keys, versions, internal_versions, failed_versions, failed, .. } =
            &self.results;
        let backup = if self.is_backup_identified() {
            format!("of {} up to {}", self.cluster_id, self.index)
        } else {
            "damaged".to_owned()
        };
        let mut facts = vec![
            ("result", if self.passed { "passed" } else { "FAILED" }.to_owned()),
            ("backup", backup),
            ("kit", self.kit.clone()),
        ];
        facts.extend(self.coverage.iter().flat_map(Coverage::facts));
        if self.passed || *versions > 0 {
            facts.extend([
                ("keys", keys.to_string()),
                ("key versions", format!("{versions}, including {internal_versions} internal")),
                ("unwrapped", (versions - failed_versions).to_string()),
            ]);
        }
        let linked = describe_linked(&self.results.linked_keys);
        facts.extend(linked.map(|text| ("linked keys, not tested", text)));
        facts.extend(failed.iter().map(|version| ("cannot unwrap", version.to_string())));
        facts
    }

    fn to_record(&self) -> wire::DrillResult {
        let shorten = |failure: &str| {
            model_types::text::shorten(&failure.replace(char::is_control, " "), DRILL_FAILURE_MAX)
        };
        wire::DrillResult {
            lineage_id: self.lineage_id.clone(),
            cluster_id: self.cluster_id.clone(),
            index: self.index,
            state_digest: self.state_digest.clone(),
            kit: Some(self.kit.clone()),
            keys: self.results.keys,
            versions: self.results.versions,
            failed_versions: self.results.failed_versions,
            failure: self.failure.as_deref().map(shorten),
            target: None,
        }
    }
}
