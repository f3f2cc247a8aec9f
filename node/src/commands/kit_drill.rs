//! `recovery-kit drill --backup`: checks that a recovery kit can decrypt every KEK needed to
//! restore a backup.
//!
//! It uses no cluster or HSM and writes nothing. Each KEK is compared with its stored check value
//! and discarded.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use backup_store::LoadedBackup;
use cli::backup::StateSelection;
use cli::kit::{Command, Drill, combine};
use cli::{CliError, GlobalOptions, facts};
use crypto::kit::KitPrivateKey;
use model_types::KitId;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::Serialize;

use super::backup_source::{self, Purpose};
use super::kits::check_kit;

#[derive(Serialize)]
struct BackupDrillReport {
    kit: String,
    cluster_id: String,
    index: u64,
    epochs: Vec<u32>,
}

pub(crate) fn run(command: Command, global: &GlobalOptions) -> ExitCode {
    let Command::Drill(Drill { shares, backup: Some(backup), identity, cluster }) = command else {
        return CliError::local("there is no backup to drill with").report();
    };
    let state = StateSelection { cluster, ..StateSelection::default() };
    let drilled = combine(&shares).and_then(|kit| drill_backup(&kit, &backup, &identity, state));
    let printed = drilled.and_then(|drilled| {
        global.show(&drilled, |drilled| {
            facts([
                ("kit", drilled.kit.clone()),
                ("backup", format!("of {} up to {}", drilled.cluster_id, drilled.index)),
                ("opens", format!("the KEK of each epoch that it needs: {:?}", drilled.epochs)),
            ])
        })
    });
    match printed {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn drill_backup(
    kit: &KitPrivateKey,
    file: &Path,
    identity: &[PathBuf],
    state: StateSelection,
) -> Result<BackupDrillReport, CliError> {
    let to_error = |error: String| CliError::local(format_args!("{}: {error}", file.display()));
    // A drill must work on a machine without a writable disk.
    let scratch = || Ok(memfd_create("backup", MemfdFlags::CLOEXEC)?.into());
    let identities = backup_source::identities(identity).map_err(CliError::local)?;
    let read = backup_source::read(file, &identities, state, Purpose::Inspect, &scratch);
    let (LoadedBackup { records, summary, .. }, coverage) = read.map_err(CliError::local)?;
    coverage.print_warnings();
    let id = KitId(kit.id());
    let epochs = check_kit(&records, kit).map_err(to_error)?;
    let cluster_id = summary.cluster.to_string();
    Ok(BackupDrillReport { kit: id.to_string(), cluster_id, index: summary.index, epochs })
}
