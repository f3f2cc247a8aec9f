//! Read-only queries for backups and restore drills.

use model_types::KitId;

use super::state::{BackupRecord, Drill};
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{Records, StateReadError};
use crate::{cluster, kek, kits};

/// Returns a page of the known backups of this cluster and its predecessors, ordered by index.
pub fn backups(
    records: &dyn Records,
    after: Option<&BackupRecord>,
    limit: usize,
) -> Result<Vec<BackupRecord>, StateReadError> {
    let after = after.map(backup_record);
    range(records, &[tables::BACKUP], after.as_ref().map(|record| &record[1..]), limit)
}

/// Whether the state already says as much about this backup as `backup` does.
pub fn knows_backup(records: &dyn Records, backup: &BackupRecord) -> Result<bool, StateReadError> {
    let knowledge = |backup: &BackupRecord| (backup.is_complete(), backup.contents.is_some());
    let stored = read(records, &backup_record(backup))?;
    Ok(stored.is_some_and(|stored| knowledge(&stored) >= knowledge(backup)))
}

/// Returns the newest complete backup of this cluster. A predecessor's backup does not count,
/// because it lacks the key versions that a restore or recovery adds.
pub fn newest_backup(records: &dyn Records) -> Result<Option<BackupRecord>, StateReadError> {
    let cluster = cluster::view::cluster(records)?.map(|cluster| cluster.id);
    let newest = read::<BackupRecord>(records, &[tables::NEWEST_BACKUP])?;
    Ok(newest.filter(|backup| Some(backup.cluster) == cluster))
}

pub fn last_drill(records: &dyn Records) -> Result<Option<Drill>, StateReadError> {
    read(records, &[tables::LAST_DRILL])
}

/// Returns the recovery kits that can each restore this state: those that can recover the active
/// KEK and every other KEK that still wraps a key version.
pub fn covering_kits(records: &dyn Records) -> Result<Vec<KitId>, StateReadError> {
    let Some(cluster) = cluster::view::cluster(records)? else { return Ok(Vec::new()) };
    let mut covering = kits::view::escrow(records, cluster.active_epoch)?;
    for epoch in kek::view::epochs(records)? {
        if kek::view::count_under_epoch(records, epoch.epoch)? > 0 {
            let escrow = kits::view::escrow(records, epoch.epoch)?;
            covering.retain(|kit, _| escrow.contains_key(kit));
        }
    }
    Ok(covering.into_keys().collect())
}

pub(super) fn backup_record(backup: &BackupRecord) -> Vec<u8> {
    record_key(tables::BACKUP, &[&backup.index.to_be_bytes(), &backup.id])
}
