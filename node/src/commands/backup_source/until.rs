//! Tells the operator what `--until` leaves out.

use backup_store::{
    BackupFailure, BackupReader, Destination, LoadedBackup, MissingMaterial, Selection,
};
use model::KeyVersion;
use model_types::Time;

use super::Coverage;

/// Adds to `coverage` what `backup` lacks of the most recent state.
pub(super) fn report_omissions(
    reader: BackupReader<'_>,
    source: &Destination,
    backup: &LoadedBackup,
    until: Time,
    coverage: &mut Coverage,
) {
    coverage.may_omit_earlier_changes =
        backup.chain.as_ref().is_some_and(|chain| !chain.is_complete_at_until);
    // Damage after the chosen time may be the very reason for `--until`, so it only warns.
    let problems = compare_with_newest(reader, source, backup, until, coverage)
        .unwrap_or_else(|failure| vec![failure.to_string()]);
    if coverage.may_omit_earlier_changes {
        coverage.other_warnings.push(format!(
            "changes from before --until may be missing: the state is complete only up to {}, and \
             the next stored state also has changes from after {}. To include it, pass a later time",
            coverage.complete_at,
            wire::Time(until.0)
        ));
    }
    let warn =
        |problem| format!("--until may omit keys and revocations that are not listed: {problem}");
    coverage.other_warnings.extend(problems.iter().map(warn));
}

/// Returns the problems of the most recent state.
fn compare_with_newest(
    reader: BackupReader<'_>,
    source: &Destination,
    backup: &LoadedBackup,
    until: Time,
    coverage: &mut Coverage,
) -> Result<Vec<String>, BackupFailure> {
    let cluster = Some(backup.cluster.id);
    let selection = Selection { cluster, accepts_incomplete: true, ..Selection::default() };
    let newest = BackupReader { selection, ..reader }.read_destination(source)?;
    let unreadable = |error| BackupFailure::inconclusive(source, &error);
    let omitted = model::later_revocations(&backup.records, &newest.records).map_err(unreadable)?;
    coverage.omitted_revocations = Some(omitted.into_iter().collect());
    for (is_earlier, kind) in
        [(true, "key material from before that time"), (false, "later key material")]
    {
        let is_relevant = |version: &KeyVersion| (version.created_at <= until) == is_earlier;
        let missing = MissingMaterial::find(&backup.records, &newest.records, &is_relevant);
        coverage.other_warnings.extend(missing.map_err(unreadable)?.map(|missing| {
            format!("--until omits {kind}, so the data under it will not decrypt {missing}")
        }));
    }
    if super::is_in_future(wire::Time(newest.complete_at.0)) {
        coverage.may_omit_earlier_changes |= newest.complete_at > until;
        coverage.other_warnings.push(format!(
            "the cluster's clock was ahead, at {}, so --until takes earlier changes for later ones",
            wire::Time(newest.complete_at.0)
        ));
    }
    let problems = newest.chain.unwrap_or_default().problems;
    if newest.summary.index == backup.summary.index && problems.is_empty() {
        coverage.may_omit_earlier_changes = false;
        coverage.other_warnings.push("--until omits nothing: this is the most recent state".into());
    }
    Ok(problems)
}
