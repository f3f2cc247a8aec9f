//! The part of the replicated state that the steps read.

use backup_store::messages::VerifiedBackup;
use model::{BackupProgress, CLOCK_JUMP_MAX, ChainHead, ChainRecord, Records, Reject, view};
use model_types::{ClusterId, Lineage, Time};
use pipeline::Error;

/// What one node's replica says about backups.
#[derive(Clone, Debug)]
pub(crate) struct BackupState {
    pub(crate) cluster: ClusterId,
    pub(crate) lineage: Lineage,
    /// The last applied log index.
    pub(crate) index: u64,
    /// The replicated clock.
    pub(crate) time: Time,
    /// `None` before continuous backup begins.
    pub(crate) progress: Option<BackupProgress>,
    pub(crate) chain: Option<CurrentChain>,
    /// Whether a newer chain is recorded, but has no increment yet.
    pub(crate) is_chain_starting: bool,
    /// The number of audit records.
    pub(crate) audit_size: u64,
    pub(crate) backup_before_use: bool,
    /// Whether key versions wait for a backup.
    pub(crate) has_pending_material: bool,
    /// The log index of the newest key material that did not wait for a backup.
    pub(crate) last_unguarded_material: u64,
    /// The log index of the newest recorded backup of any kind.
    pub(crate) newest_backup_index: u64,
    /// The log index of an operator's last request for a backup.
    pub(crate) requested_index: u64,
    /// The time of the last drill and the log index that it read, if it failed.
    pub(crate) failed_drill: Option<(Time, u64)>,
}

/// The newest chain that has an increment.
#[derive(Clone, Debug)]
pub(crate) struct CurrentChain {
    pub(crate) record: ChainRecord,
    pub(crate) head: ChainHead,
    /// False if the chain is in a folder that had none of the earlier backups.
    pub(crate) is_confirmed: bool,
}

impl BackupState {
    /// Reads the records of the state at the log index `index`.
    pub(crate) fn read(records: &dyn Records, index: u64) -> Result<Self, Error> {
        let cluster = view::cluster(records)?.ok_or(Reject::Uninitialised)?;
        let progress = view::backup_progress(records)?;
        let mut chain = None;
        let mut is_chain_starting = false;
        if let Some(head) = progress.as_ref().and_then(|progress| progress.head)
            && let Some(record) = view::backup_chain(records, cluster.id, head.base_index)?
        {
            let next = view::backup_chains(records, Some(&record), 1)?;
            is_chain_starting = next.iter().any(|next| next.cluster == cluster.id);
            let is_confirmed = !view::is_chain_unconfirmed(records, head.base_index)?;
            chain = Some(CurrentChain { record, head, is_confirmed });
        }
        let failed_drill = view::last_drill(records)?.filter(|drill| !drill.result.has_passed());
        Ok(Self {
            cluster: cluster.id,
            lineage: cluster.lineage,
            index,
            time: view::now(records)?,
            progress,
            chain,
            is_chain_starting,
            audit_size: view::audit_head(records)?.map_or(0, |head| head.tree.size()),
            backup_before_use: view::backup_before_use(records)?,
            has_pending_material: !view::is_released_through(records, u64::MAX)?,
            last_unguarded_material: view::last_unguarded_material(records)?,
            newest_backup_index: view::newest_backup(records)?.map_or(0, |backup| backup.index),
            requested_index: view::requested_backup_index(records)?,
            failed_drill: failed_drill.map(|drill| (drill.at, drill.result.index)),
        })
    }

    /// Returns the backup with the highest log index, except those from the future. Earlier releases
    /// named a backup by the node's own clock, and a cluster that was started from an old copy of
    /// its data finds backups from beyond its log.
    pub(crate) fn newest(
        &self,
        backups: impl IntoIterator<Item = VerifiedBackup>,
    ) -> Option<VerifiedBackup> {
        let is_past = |backup: &VerifiedBackup| {
            backup.at <= self.time.plus(CLOCK_JUMP_MAX) && backup.index <= self.index
        };
        backups.into_iter().filter(is_past).max_by_key(|backup| (backup.index, *backup))
    }

    /// The log index of the last change that must be stored at once.
    pub(super) fn last_change(&self) -> u64 {
        self.progress.as_ref().map_or(0, |progress| progress.last_change)
    }

    /// The highest log index that any confirmed chain has reached.
    pub(super) fn stored_through(&self) -> u64 {
        self.progress.as_ref().map_or(0, |progress| progress.through)
    }
}

impl CurrentChain {
    pub(crate) fn base(&self) -> VerifiedBackup {
        let ChainRecord { at, base_index, base_bytes, .. } = self.record;
        VerifiedBackup { at, index: base_index, bytes: base_bytes }
    }
}
