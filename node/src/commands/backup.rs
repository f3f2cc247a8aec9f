//! `backup verify`: reads a backup as `restore` does, and reports its contents.
//!
//! It needs no cluster, and checks only internal consistency. It does not prove that a cluster made the
//! backup, because anyone can encrypt to a public key.

use std::process::ExitCode;

use backup_store::LoadedBackup;
use cli::backup::Verify;
use cli::{CliError, GlobalOptions, facts};
use serde::Serialize;

use super::backup_source::{Coverage, Purpose, load};
use super::key_counts::{KeyCounts, describe_linked};
use super::kits::{CoveringKit, covering_kits};
use crate::logging::print_stderr;

/// A summary of a verified backup's contents.
#[derive(Serialize)]
struct BackupReport {
    cluster_id: String,
    lineage_id: String,
    format: u16,
    index: u64,
    term: u64,
    #[serde(flatten)]
    census: KeyCounts,
    records: u64,
    bytes: u64,
    state_digest: String,
    /// The kits that can restore this backup without an HSM of its cluster.
    recovery_kits: Vec<CoveringKit>,
    #[serde(skip)]
    is_development: bool,
    #[serde(flatten)]
    coverage: Coverage,
}

pub(crate) fn verify(options: &Verify, without_kit: bool, global: &GlobalOptions) -> ExitCode {
    let printed = verify_backup(options).and_then(|verified| {
        verified.coverage.print_warnings();
        global.show(&verified, |verified| {
            let contents = [
                ("cluster", verified.cluster_id.clone()),
                ("lineage", verified.lineage_id.clone()),
                ("format", verified.format.to_string()),
                ("index", verified.index.to_string()),
                ("term", verified.term.to_string()),
                ("keys", verified.census.keys.to_string()),
                ("records", format!("{} ({} bytes)", verified.records, verified.bytes)),
                ("state digest", verified.state_digest.clone()),
                ("namespaces with keys", verified.census.keys_by_namespace.len().to_string()),
                ("recovery kits", describe_kits(&verified.recovery_kits)),
            ];
            let linked =
                describe_linked(&verified.census.linked_keys).map(|text| ("linked keys", text));
            facts(contents.into_iter().chain(linked).chain(verified.coverage.facts()))
        })?;
        if !verified.recovery_kits.is_empty() {
            Ok(())
        } else if without_kit || verified.is_development {
            print_stderr("warning: no recovery kit opens this backup, only an HSM of its cluster");
            Ok(())
        } else {
            Err(CliError::local(cli::backup::WITHOUT_KIT))
        }
    });
    match printed {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn describe_kits(kits: &[CoveringKit]) -> String {
    let describe =
        |kit: &CoveringKit| format!("{} ({})", kit.id, kit.name.as_deref().unwrap_or("dropped"));
    let kits: Vec<_> = kits.iter().map(describe).collect();
    if kits.is_empty() { "none".into() } else { kits.join(", ") }
}

fn verify_backup(options: &Verify) -> Result<BackupReport, CliError> {
    let (LoadedBackup { records, summary, cluster, .. }, coverage) =
        load(options, Purpose::Verify).map_err(CliError::local)?;
    let to_error =
        |error: String| CliError::local(format_args!("{}: {error}", options.file.display()));
    let key_counts = KeyCounts::count(&records).map_err(|error| to_error(error.to_string()))?;
    Ok(BackupReport {
        cluster_id: summary.cluster.to_string(),
        lineage_id: summary.lineage.to_string(),
        format: cluster.format,
        index: summary.index,
        term: summary.term,
        census: key_counts,
        records: summary.records,
        bytes: summary.bytes,
        state_digest: summary.digest,
        recovery_kits: covering_kits(&records).map_err(to_error)?,
        is_development: model::view::is_development(&records)
            .map_err(|error| to_error(error.to_string()))?,
        coverage,
    })
}
