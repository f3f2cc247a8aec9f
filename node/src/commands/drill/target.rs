//! Decides whether a drill has tested the nodes' backup destination and recipients.

use std::path::Path;

use backup_store::{BackupName, decrypt};
use crypto::backup::Identities;
use wire::{BackupTarget, ClusterStatus};

use super::DrillReport;
use crate::commands::backup_source;
use crate::logging::print_stderr;

/// Returns the target to record with the drill, and warns if a passed drill does not count for it.
/// A failed drill always has the target, so that only a passed drill of the target clears it.
pub(super) fn tested(
    report: &DrillReport,
    live: &ClusterStatus,
    source: &Path,
    identities: &Identities,
) -> Option<BackupTarget> {
    let backups = live.backups.as_ref()?;
    let mut groups = backups.targets.iter();
    let of_newest =
        groups.find(|group| backups.node.is_some_and(|node| group.nodes.contains(&node)));
    let target = &of_newest.or(backups.targets.first())?.target;
    let full_backup = report.coverage.as_ref().and_then(|coverage| coverage.full_backup.as_deref());
    if report.passed {
        let checked = check_source(target, backups.index, source, full_backup)
            .and_then(|name| check_key(target, source, name, identities));
        if let Err(reason) = checked {
            let destination = &target.destination;
            print_stderr(format_args!(
                "warning: this drill does not count for the backups in {destination}, because {reason}"
            ));
            return None;
        }
    }
    (live.format >= model::FORMAT_8.into()).then(|| target.clone())
}

/// Checks that the drill read the target's newest full backup, whose log index is `newest`. A copy
/// counts only for a folder, which has another path or none on the operator's machine.
fn check_source<'a>(
    target: &BackupTarget,
    newest: Option<u64>,
    source: &Path,
    full_backup: Option<&'a str>,
) -> Result<&'a str, String> {
    let name = full_backup
        .ok_or("it read a single file: name the bucket, the folder or a copy of the folder")?;
    if target.destination.starts_with("s3://") && source != Path::new(&target.destination) {
        return Err("it did not read that bucket".into());
    }
    match BackupName::parse(name).zip(newest) {
        Some((read, newest)) if read.index >= newest => Ok(name),
        _ => Err(format!("{name} is not the newest full backup there: repeat the drill later")),
    }
}

/// Checks that a current recipient's key opens the full backup, and not only an earlier key.
fn check_key(
    target: &BackupTarget,
    source: &Path,
    name: &str,
    identities: &Identities,
) -> Result<(), String> {
    let current = identities.select(&|recipient| target.recipients.contains(&recipient.short()));
    if current.recipients().is_empty() {
        return Err(format!("--identity has no key of {}", target.recipients.join(", ")));
    }
    let destination = backup_source::destination(source)?;
    let entries = destination.list("", None).map_err(|error| format!("{destination}: {error}"))?;
    let entry = entries.iter().find(|entry| entry.path == name);
    let entry = entry.ok_or_else(|| format!("{name} has been deleted"))?;
    let file = destination.open(entry).map_err(|error| format!("{name}: {error}"))?;
    decrypt(name, file, &current).map(drop).map_err(|failure| {
        format!(
            "the current key does not open {failure}. Repeat the drill after the next full backup"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_backup_in_the_bucket_or_in_any_folder_counts() {
        let name = format!("strongroom-01020304-20200101T000000Z-{:020}.age", 9);
        for (destination, source, newest, counts) in [
            ("s3://kms/production", "s3://kms/production/", Some(9), true),
            ("s3://kms/production", "copy", Some(9), false),
            ("s3://kms/production", "s3://kms/production", Some(10), false),
            ("/backups", "copy", Some(8), true),
            ("/backups", "previous", Some(10), false),
            ("/backups", "previous", None, false),
        ] {
            let target = BackupTarget { destination: destination.into(), ..Default::default() };
            let checked = check_source(&target, newest, Path::new(source), Some(&name));
            assert_eq!(checked.is_ok(), counts, "{source} {newest:?}: {checked:?}");
            assert!(check_source(&target, newest, Path::new(source), None).is_err());
        }
    }
}
