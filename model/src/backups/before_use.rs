//! The setting `backup_before_use`, and the recovery kit that it depends on (ADR 61).
//!
//! [`super::pending`] tracks the key versions that wait because of it.

use std::collections::BTreeSet;

use model_types::{NodeId, Revision};
use serde::{Deserialize, Serialize};

use super::change::RecordBackupSharing;
use super::view;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, StateReadError, tables};
use crate::{EpochState, kek, kits};

/// The value of the setting, and what an unset one does at present. Variant indexes are stored, so add
/// new variants at the end.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum BackupBeforeUse {
    On,
    Off,
    /// Unset, and its conditions have not held so far.
    Unset,
    /// Unset, and acts as on. These voters have been seen to have the destination.
    Acting(BTreeSet<NodeId>),
    /// Unset, and has stopped acting for this reason.
    Stopped(String),
}

const NO_KIT: &str = "no recovery kit opens every KEK";

pub fn backup_before_use_mode(records: &dyn Records) -> Result<BackupBeforeUse, StateReadError> {
    Ok(match read(records, &[tables::BACKUP_BEFORE_USE_MODE])? {
        Some(mode) => mode,
        None if backup_before_use(records)? => BackupBeforeUse::On,
        None => BackupBeforeUse::Unset,
    })
}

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

/// Whether one registered kit opens every KEK in use, and the one that is being distributed.
pub fn has_lasting_kit(records: &dyn Records) -> Result<bool, StateReadError> {
    let Some(cluster) = crate::view::cluster(records)? else { return Ok(false) };
    let mut covering = view::covering_kits(records)?;
    let latest = kek::view::epoch(records, cluster.latest_epoch)?;
    if let Some(next) = latest.filter(|latest| latest.state == EpochState::Distributing) {
        let escrow = kits::view::escrow(records, next.epoch)?;
        covering.retain(|kit| escrow.contains_key(kit));
    }
    for kit in covering {
        if view::is_independent_kit(records, kit)? {
            return Ok(true);
        }
    }
    Ok(false)
}

impl ApplyContext<'_> {
    pub(crate) fn set_backup_before_use(&mut self, is_on: bool) -> Result<(), ApplyError> {
        self.enter_mode(&if is_on { BackupBeforeUse::On } else { BackupBeforeUse::Off })
    }

    /// Restores the default. If the setting was on, it acts until the leader finds a reason not to.
    pub(crate) fn unset_backup_before_use(&mut self) -> Result<(), ApplyError> {
        match backup_before_use_mode(&self.draft)? {
            BackupBeforeUse::On => self.enter_mode(&BackupBeforeUse::Acting(BTreeSet::new())),
            BackupBeforeUse::Off => self.enter_mode(&BackupBeforeUse::Unset),
            BackupBeforeUse::Unset | BackupBeforeUse::Acting(_) | BackupBeforeUse::Stopped(_) => {
                Ok(())
            }
        }
    }

    pub(super) fn record_sharing(
        &mut self,
        report: &RecordBackupSharing,
    ) -> Result<Receipt, ApplyError> {
        match (backup_before_use_mode(&self.draft)?, report) {
            (BackupBeforeUse::On | BackupBeforeUse::Off, _) => {
                return Err(Reject::WrongState("`backup_before_use` is set".into()).into());
            }
            (_, RecordBackupSharing::Shared(voters)) => {
                self.enter_mode(&BackupBeforeUse::Acting(voters.clone()))?;
            }
            (_, RecordBackupSharing::Ended(reason)) => {
                self.enter_mode(&BackupBeforeUse::Stopped(reason.clone()))?;
            }
        }
        Ok(Receipt::Done)
    }

    fn enter_mode(&mut self, mode: &BackupBeforeUse) -> Result<(), ApplyError> {
        if self.has_format_8()? {
            self.draft.put(vec![tables::BACKUP_BEFORE_USE_MODE], mode);
        }
        if !matches!(mode, BackupBeforeUse::On | BackupBeforeUse::Acting(_)) {
            self.draft.remove(vec![tables::BACKUP_BEFORE_USE]);
            return self.release_due_versions();
        }
        if backup_before_use(&self.draft)? {
            return Ok(());
        }
        if !has_lasting_kit(&self.draft)? {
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

    /// Handles a command that has dropped a recovery kit on which the setting may depend.
    pub(crate) fn check_kit_remains(&mut self) -> Result<(), ApplyError> {
        if !backup_before_use(&self.draft)? || has_lasting_kit(&self.draft)? {
            return Ok(());
        }
        self.stop_without_kit(
            "`backup_before_use` is on, and no other recovery kit opens every KEK: create another \
             kit and wait until the KEK rotation has finished, or turn the setting off",
        )
    }

    /// Handles a new KEK that is wrapped to no recovery kit.
    pub(crate) fn check_may_omit_escrow(&mut self) -> Result<(), ApplyError> {
        if !backup_before_use(&self.draft)? {
            return Ok(());
        }
        self.stop_without_kit(
            "`backup_before_use` is on, so a new KEK needs a recovery kit: create a kit, or turn \
             the setting off",
        )
    }

    /// Rejects the command if the setting is on. An unset one stops acting instead.
    fn stop_without_kit(&mut self, rejection: &str) -> Result<(), ApplyError> {
        if backup_before_use_mode(&self.draft)? == BackupBeforeUse::On {
            return Err(Reject::WrongState(rejection.into()).into());
        }
        self.enter_mode(&BackupBeforeUse::Stopped(NO_KIT.into()))
    }
}

impl BackupBeforeUse {
    pub fn stop_reason(self) -> Option<String> {
        if let Self::Stopped(reason) = self { Some(reason) } else { None }
    }
}

impl RecordBackupSharing {
    pub fn without_kit() -> Self {
        Self::Ended(NO_KIT.into())
    }
}
