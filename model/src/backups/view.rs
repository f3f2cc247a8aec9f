//! Read-only queries for backups and restore drills.

use model_types::{ClusterId, KitId};

pub use super::before_use::{
    backup_before_use, backup_before_use_mode, backup_status, has_lasting_kit,
    is_recoverable_through, last_unguarded_material,
};
use super::continuous::{BackupProgress, ChainRecord, IncrementSecret};
pub use super::destination::{
    backup_destination, backup_loss, is_chain_unconfirmed, requested_backup_index,
};
pub use super::pending::{is_released_through, key_after_release, key_awaits_backup};
use super::state::{BackupRecord, Drill, TargetDrill};
use crate::machine::records::{FULL_SCAN_LIMIT, range, read};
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

/// Returns the stored record of the backup that has the same index and id as `backup`.
pub fn stored_backup(
    records: &dyn Records,
    backup: &BackupRecord,
) -> Result<Option<BackupRecord>, StateReadError> {
    read(records, &backup_record(backup))
}

/// Whether the state already says as much about this backup as `backup` does.
pub fn knows_backup(records: &dyn Records, backup: &BackupRecord) -> Result<bool, StateReadError> {
    let knowledge = |backup: &BackupRecord| (backup.is_complete(), backup.contents.is_some());
    let stored = stored_backup(records, backup)?;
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

/// Returns the last drill of the backups that the nodes store.
pub fn last_target_drill(records: &dyn Records) -> Result<Option<TargetDrill>, StateReadError> {
    read(records, &[tables::TARGET_DRILL])
}

/// Returns the known backups that end at this log index.
pub fn backups_at(records: &dyn Records, index: u64) -> Result<Vec<BackupRecord>, StateReadError> {
    range(records, &record_key(tables::BACKUP, &[&index.to_be_bytes()]), None, FULL_SCAN_LIMIT)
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

/// Whether a kit would survive the loss of every node: it is registered, and is not the HSM of a
/// present or removed member.
pub(crate) fn is_independent_kit(records: &dyn Records, id: KitId) -> Result<bool, StateReadError> {
    for member in crate::view::members(records)? {
        if kits::view::kits_in_hsm_of(records, &member)?.iter().any(|kit| kit.id == id) {
            return Ok(false);
        }
    }
    Ok(kits::view::kit(records, id)?.is_some())
}

/// Whether a recovery kit that would survive the loss of every node can restore this state.
pub fn is_recoverable(records: &dyn Records) -> Result<bool, StateReadError> {
    for id in covering_kits(records)? {
        if is_independent_kit(records, id)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the secret that authenticates increments, or `None` before continuous backup begins.
pub fn increment_secret(records: &dyn Records) -> Result<Option<IncrementSecret>, StateReadError> {
    read(records, &[tables::INCREMENT_SECRET])
}

/// Returns how far continuous backup is complete, or `None` before it begins.
pub fn backup_progress(records: &dyn Records) -> Result<Option<BackupProgress>, StateReadError> {
    read(records, &[tables::BACKUP_PROGRESS])
}

/// Returns the chain that starts with the cluster's full backup at `base_index`.
pub fn backup_chain(
    records: &dyn Records,
    cluster: ClusterId,
    base_index: u64,
) -> Result<Option<ChainRecord>, StateReadError> {
    read(records, &chain_record(cluster, base_index))
}

/// Returns a page of the chains of this cluster and its predecessors, ordered by cluster and index.
pub fn backup_chains(
    records: &dyn Records,
    after: Option<&ChainRecord>,
    limit: usize,
) -> Result<Vec<ChainRecord>, StateReadError> {
    let after = after.map(|chain| chain_record(chain.cluster, chain.base_index));
    range(records, &[tables::BACKUP_CHAIN], after.as_ref().map(|record| &record[1..]), limit)
}

pub(super) fn chain_record(cluster: ClusterId, base_index: u64) -> Vec<u8> {
    record_key(tables::BACKUP_CHAIN, &[&cluster.0, &base_index.to_be_bytes()])
}

pub(super) fn backup_record(backup: &BackupRecord) -> Vec<u8> {
    record_key(tables::BACKUP, &[&backup.index.to_be_bytes(), &backup.id])
}
