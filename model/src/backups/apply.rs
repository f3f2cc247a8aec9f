//! Stores the records of backups and restore drills.

use super::change::BackupChange;
use super::state::{BackupRecord, Drill};
use super::view;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject, tables};

impl ApplyContext<'_> {
    pub(crate) fn change_backups(&mut self, change: &BackupChange) -> Result<Receipt, ApplyError> {
        match change {
            BackupChange::RecordBackup(change) => self.record_backup(&change.0),
            BackupChange::RecordDrill(result) => {
                let drill = Drill { at: self.now, result: (**result).clone() };
                self.draft.put(vec![tables::LAST_DRILL], &drill);
                Ok(Receipt::Drill(Box::new(drill)))
            }
        }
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
