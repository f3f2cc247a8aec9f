//! The setting `backup_before_use`, and the recovery kit that it depends on (ADR 61).
//!
//! [`super::pending`] tracks the key versions that wait because of it.

use model_types::Revision;

use super::view;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Records, Reject, StateReadError, tables};
use crate::{EpochState, kek, kits};

/// Whether new key material must be backed up before it is used.
pub fn backup_before_use(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(records.get(&[tables::BACKUP_BEFORE_USE])?.is_some())
}

/// Returns the `backed_up` field of a response. Without `backup_before_use`, the cluster does not
/// track which material is backed up.
pub fn backup_status(
    records: &dyn Records,
    is_pending: bool,
) -> Result<Option<bool>, StateReadError> {
    Ok((is_pending || backup_before_use(records)?).then_some(!is_pending))
}

/// Returns the log index that added the newest material that became usable without a backup.
pub fn last_unguarded_material(records: &dyn Records) -> Result<u64, StateReadError> {
    Ok(read(records, &[tables::UNGUARDED_MATERIAL])?.unwrap_or(0))
}

/// Whether the newest stored state includes the log index `index`, and a recovery kit opens it.
pub fn is_recoverable_through(records: &dyn Records, index: u64) -> Result<bool, StateReadError> {
    let head = view::backup_progress(records)?.and_then(|progress| progress.head);
    Ok(head.is_some_and(|head| head.is_recoverable && head.index >= index))
}

impl ApplyContext<'_> {
    pub(crate) fn set_backup_before_use(&mut self, is_on: bool) -> Result<(), ApplyError> {
        if !is_on {
            self.draft.remove(vec![tables::BACKUP_BEFORE_USE]);
            return self.release_due_versions();
        }
        if backup_before_use(&self.draft)? {
            return Ok(());
        }
        if !self.has_lasting_kit()? {
            let message = "`backup_before_use` needs a recovery kit that opens every KEK: create a \
                           kit if there is none, and wait until the KEK rotation has finished";
            return Err(Reject::WrongState(message.into()).into());
        }
        if !is_recoverable_through(&self.draft, last_unguarded_material(&self.draft)?)? {
            let message = "`backup_before_use` needs a backup of the existing keys that a recovery \
                           kit opens: try again when `strongroom status` shows that continuous \
                           backup has caught up";
            return Err(Reject::WrongState(message.into()).into());
        }
        self.draft.put(vec![tables::BACKUP_BEFORE_USE], &());
        Ok(())
    }

    /// Notes that the material from `added` is usable although it may not be backed up.
    pub(super) fn note_unguarded_material(&mut self, added: Revision) -> Result<(), ApplyError> {
        let last = last_unguarded_material(&self.draft)?.max(added.0);
        self.draft.put(vec![tables::UNGUARDED_MATERIAL], &last);
        Ok(())
    }

    /// Rejects a command that has dropped the recovery kit on which the setting depends.
    pub(crate) fn check_kit_remains(&self) -> Result<(), ApplyError> {
        if backup_before_use(&self.draft)? && !self.has_lasting_kit()? {
            let message = "`backup_before_use` is on, and no other recovery kit opens every KEK: \
                           create another kit and wait until the KEK rotation has finished, or \
                           turn the setting off";
            return Err(Reject::WrongState(message.into()).into());
        }
        Ok(())
    }

    /// Rejects a new KEK that is wrapped to no recovery kit, if the setting is on.
    pub(crate) fn check_may_omit_escrow(&self) -> Result<(), ApplyError> {
        if backup_before_use(&self.draft)? {
            let message = "`backup_before_use` is on, so a new KEK needs a recovery kit: create a \
                           kit, or turn the setting off";
            return Err(Reject::WrongState(message.into()).into());
        }
        Ok(())
    }

    /// Whether one registered kit opens every KEK in use, and the one that is being distributed.
    fn has_lasting_kit(&self) -> Result<bool, ApplyError> {
        let mut covering = view::covering_kits(&self.draft)?;
        let latest = kek::view::epoch(&self.draft, self.cluster()?.latest_epoch)?;
        if let Some(next) = latest.filter(|latest| latest.state == EpochState::Distributing) {
            let escrow = kits::view::escrow(&self.draft, next.epoch)?;
            covering.retain(|kit| escrow.contains_key(kit));
        }
        for kit in covering {
            if view::is_independent_kit(&self.draft, kit)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
