//! Keeps a command from using a state by accident while its destination has a newer one.

use backup_store::{
    BackupFailure, BackupName, BackupReader, Destination, LoadedBackup, newest_stored_index,
};
use cli::backup::StateSelection;

use super::{Coverage, Purpose};

/// Checks the state of a single file against the folder or prefix that holds the file.
pub(super) fn check_beside_file(
    reader: &BackupReader<'_>,
    folder: &Destination,
    backup: &LoadedBackup,
    state: StateSelection,
    purpose: Purpose,
    coverage: &mut Coverage,
) -> Result<(), BackupFailure> {
    let listed = folder.list("", None).and_then(|entries| {
        let mut names = entries.iter().filter_map(|entry| BackupName::parse(entry.name()));
        let has_later_backup = names
            .any(|name| name.is_of(backup.cluster.lineage) && name.index > backup.summary.index);
        Ok((has_later_backup, newest_stored_index(folder, backup.cluster.id)?))
    });
    let (has_later_backup, newest_index) = match listed {
        Ok(listed) => listed,
        Err(error) => {
            let warning = format!("cannot check whether {folder} has a newer state: {error}");
            coverage.other_warnings.push(warning);
            return Ok(());
        }
    };
    if newest_index > Some(backup.summary.index) {
        let problem = format!(
            "this file lacks the later keys and revocations that are stored beside it: name {folder} to include them"
        );
        if purpose != Purpose::Restore {
            coverage.other_warnings.push(format!("{problem}. Only this file was checked"));
        } else if state.accept_incomplete {
            coverage.problems.push(problem);
        } else {
            let advice = "To restore this file alone, pass --accept-incomplete";
            return Err(BackupFailure::Inconclusive(format!("{problem}. {advice}")));
        }
    } else if has_later_backup {
        let warning = format!(
            "there are later full backups beside this file: name {folder} to use the newest"
        );
        coverage.other_warnings.push(warning);
    }
    check_successors(reader, folder, backup, state, purpose, coverage)
}

/// Fails if a successor of the state's cluster has key material that the state lacks.
pub(super) fn check_successors(
    reader: &BackupReader<'_>,
    source: &Destination,
    backup: &LoadedBackup,
    state: StateSelection,
    purpose: Purpose,
    coverage: &mut Coverage,
) -> Result<(), BackupFailure> {
    let must_be_current = match purpose {
        Purpose::Restore => true,
        // The result for a single file claims nothing about other files.
        Purpose::Verify => backup.chain.is_some(),
        Purpose::DrillLive(_) | Purpose::Inspect => return Ok(()),
    };
    let relatives = reader.compare_with_relatives(source, backup)?;
    if must_be_current && !state.accept_superseded && !relatives.superseding.is_empty() {
        return Err(BackupFailure::Inconclusive(format!(
            "{source}: the cluster {} counts as superseded, because data may be encrypted under keys \
             that it lacks:\n  {}\nChoose the successor with --cluster, or pass --accept-superseded. \
             That is right if the successor was a rehearsal, or if you need only this cluster's keys",
            backup.cluster.id,
            relatives.superseding.join("\n  ")
        )));
    }
    let superseded = relatives.superseding.iter().map(|cause| format!("superseded: {cause}"));
    coverage.other_warnings.extend(superseded.chain(relatives.diverged));
    Ok(())
}
