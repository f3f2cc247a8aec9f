//! Stores the records of backups and restore drills.

use super::change::BackupChange;
use super::continuous::{BackupProgress, ChainHead, ChainRecord, IncrementSecret};
use super::state::{BackupRecord, Drill, TargetDrill};
use super::view;
use crate::KitChange;
use crate::machine::records::{FULL_SCAN_LIMIT, range};
use crate::machine::{ApplyContext, ApplyError, Change, Receipt, Reject, tables};

impl ApplyContext<'_> {
    pub(crate) fn change_backups(&mut self, change: &BackupChange) -> Result<Receipt, ApplyError> {
        match change {
            BackupChange::RecordBackup(change) => self.record_backup(&change.0),
            BackupChange::BeginContinuousBackup(change) => self.begin_continuous_backup(&change.0),
            BackupChange::RecordBackupChain(change) => self.record_chain(&change.0),
            BackupChange::RecordBackupProgress(change) => self.record_progress(change.0),
            BackupChange::RecordBackupDestination(change) => self.record_destination(&change.0),
            BackupChange::RequestBackup(request) => self.request_backup(request),
            BackupChange::RecordBackupSharing(report) => self.record_sharing(report),
            BackupChange::RecordDrill(result) => {
                let drill = Drill { at: self.now, result: (**result).clone() };
                self.draft.put(vec![tables::LAST_DRILL], &drill);
                Ok(Receipt::Drill(Box::new(drill)))
            }
            BackupChange::RecordTargetDrill(change) => {
                let drill = Drill { at: self.now, result: change.result.clone() };
                let record = TargetDrill { drill, target: change.target.clone() };
                self.draft.put(vec![tables::LAST_DRILL], &record.drill);
                self.draft.put(vec![tables::TARGET_DRILL], &record);
                Ok(Receipt::Drill(Box::new(record.drill)))
            }
        }
    }

    /// Notes that the current command must be stored at once, unless it changed only usage counts,
    /// the audit log or the state of background tasks.
    pub(crate) fn note_unsaved_change(&mut self, change: &Change) -> Result<(), ApplyError> {
        let mut key_records = self.draft.changes().range(vec![tables::KEY]..vec![tables::TOKEN]);
        // Ticks destroy and expire keys, and rewrapping changes their versions.
        let is_urgent = !change.is_routine() || key_records.next().is_some();
        if is_urgent
            && !matches!(change, Change::Backup(change) if !change.is_setting())
            && let Some(mut progress) = view::backup_progress(&self.draft)?
        {
            // The dropped kit may be the only one that opens the stored state. The next increment
            // reports whether another does.
            if let (Change::Kit(KitChange::DropKit(_)), Some(head)) = (change, &mut progress.head) {
                head.is_recoverable &=
                    progress.behind_since.is_none() && view::is_recoverable(&self.draft)?;
            }
            progress.last_change = self.revision.0;
            progress.behind_since.get_or_insert(self.now);
            self.draft.put(vec![tables::BACKUP_PROGRESS], &progress);
        }
        Ok(())
    }

    fn begin_continuous_backup(&mut self, secret: &IncrementSecret) -> Result<Receipt, ApplyError> {
        if view::increment_secret(&self.draft)?.is_some() {
            return Err(Reject::AlreadyExists("the secret for increments".into()).into());
        }
        let progress = BackupProgress {
            last_change: self.revision.0,
            behind_since: Some(self.now),
            ..BackupProgress::default()
        };
        self.draft.put(vec![tables::INCREMENT_SECRET], secret);
        self.draft.put(vec![tables::BACKUP_PROGRESS], &progress);
        Ok(Receipt::Done)
    }

    pub(super) fn record_chain(&mut self, chain: &ChainRecord) -> Result<Receipt, ApplyError> {
        let cluster = self.cluster()?.id;
        let stored = view::backup_chain(&self.draft, cluster, chain.base_index)?;
        if stored.as_ref().is_some_and(|stored| stored.folder == chain.folder) {
            return Err(Reject::AlreadyExists("the chain's record".into()).into());
        }
        let current = self.backup_progress()?.head.map_or(0, |head| head.base_index);
        if stored.is_some() || !(current..self.revision.0).contains(&chain.base_index) {
            return Err(Reject::WrongState("a newer full backup exists".into()).into());
        }
        let chain = ChainRecord { cluster, end: None, ..chain.clone() };
        self.draft.put(view::chain_record(cluster, chain.base_index), &chain);
        Ok(Receipt::Done)
    }

    fn record_progress(&mut self, head: ChainHead) -> Result<Receipt, ApplyError> {
        let mut progress = self.backup_progress()?;
        let current = progress.head.unwrap_or_default();
        let cluster = self.cluster()?.id;
        if view::backup_chain(&self.draft, cluster, head.base_index)?.is_none()
            || (head.base_index, head.index) < (current.base_index, current.index)
            || head.index >= self.revision.0
        {
            return Err(Reject::WrongState("this is not the newest increment".into()).into());
        }
        if head.base_index > current.base_index {
            let prefix = tables::record_key(tables::BACKUP_CHAIN, &[&cluster.0]);
            let after = current.base_index.saturating_sub(1).to_be_bytes();
            let open = range::<ChainRecord>(&self.draft, &prefix, Some(&after), FULL_SCAN_LIMIT)?;
            for mut chain in open.into_iter().filter(|chain| chain.base_index < head.base_index) {
                chain.end = Some(self.revision.0);
                self.draft.put(view::chain_record(cluster, chain.base_index), &chain);
            }
        }
        progress.advance(head, !view::is_chain_unconfirmed(&self.draft, head.base_index)?);
        self.draft.put(vec![tables::BACKUP_PROGRESS], &progress);
        self.release_due_versions()?;
        Ok(Receipt::Done)
    }

    pub(super) fn backup_progress(&self) -> Result<BackupProgress, ApplyError> {
        let not_begun = || Reject::WrongState("continuous backup has not begun".into());
        Ok(view::backup_progress(&self.draft)?.ok_or_else(not_begun)?)
    }

    fn record_backup(&mut self, backup: &BackupRecord) -> Result<Receipt, ApplyError> {
        if view::knows_backup(&self.draft, backup)? {
            return Err(Reject::AlreadyExists("the backup's record".into()).into());
        }
        self.draft.put(view::backup_record(backup), backup);
        // A record with an index from the future would hide all later backups.
        let is_own = backup.cluster == self.cluster()?.id && backup.index < self.revision.0;
        let newest = view::newest_backup(&self.draft)?;
        if is_own
            && backup.is_complete()
            && newest.is_none_or(|newest| newest.recency() <= backup.recency())
        {
            self.draft.put(vec![tables::NEWEST_BACKUP], backup);
        }
        Ok(Receipt::Done)
    }
}
