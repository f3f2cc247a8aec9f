//! Key versions that are *pending*: with `backup_before_use`, they are unusable until a backup
//! *releases* them.
//!
//! The mark is in the version's own record, so using a key reads no further record. A queue lists
//! the pending versions by the log index that added their material.

use std::collections::BTreeSet;

use model_types::{KeyId, KeyName, Namespace, Operation, Revision, Version};
use serde::{Deserialize, Serialize};

use super::before_use::backup_before_use;
use crate::at::{self, ScheduledAction, WHOLE_KEY};
use crate::keys::Staging;
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Records, StateReadError};
use crate::{CaChange, Change, ExposureChange, Key, KeyVersion, view};

/// The name of the internal key that encrypts backups of single keys. No other internal key
/// protects data that users store, so no other waits for a backup.
pub const LINEAGE_KEY_NAME: &str = "lineage";

/// The most versions that one command releases. Ticks release the rest.
const RELEASE_BATCH_SIZE: usize = if cfg!(test) { 4 } else { 500 };

/// The record of a key that has pending versions.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct PendingKey {
    count: u32,
    /// The versions that become primary when they are released.
    promotions: BTreeSet<Version>,
}

/// An entry of the queue of pending versions.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct PendingVersion {
    added: Revision,
    key: KeyId,
    version: Version,
}

impl PendingVersion {
    fn record(self) -> Vec<u8> {
        let parts = [&self.added.0.to_be_bytes()[..], &self.key.0, &self.version.0.to_be_bytes()];
        record_key(tables::PENDING_VERSION, &parts)
    }
}

fn pending_key_record(id: KeyId) -> Vec<u8> {
    record_key(tables::PENDING_KEY, &[&id.0])
}

fn queue(records: &dyn Records, limit: usize) -> Result<Vec<PendingVersion>, StateReadError> {
    range(records, &[tables::PENDING_VERSION], None, limit)
}

/// Whether any version of the key waits for a backup.
pub fn key_awaits_backup(records: &dyn Records, id: KeyId) -> Result<bool, StateReadError> {
    Ok(records.get(&pending_key_record(id))?.is_some())
}

/// Whether no material that was added up to the log index `index` waits for a backup.
pub fn is_released_through(records: &dyn Records, index: u64) -> Result<bool, StateReadError> {
    Ok(queue(records, 1)?.first().is_none_or(|oldest| oldest.added.0 > index))
}

/// Whether a tick would release versions.
pub(crate) fn has_releases_due(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(!is_released_through(records, releasable_through(records)?)?)
}

fn releasable_through(records: &dyn Records) -> Result<u64, StateReadError> {
    if !backup_before_use(records)? {
        return Ok(u64::MAX);
    }
    Ok(view::backup_progress(records)?.map_or(0, |progress| progress.recoverable_through))
}

/// Updates the key that a command returned, if a backup has since made one of its versions primary.
pub fn key_after_release(records: &dyn Records, mut key: Key) -> Result<Key, StateReadError> {
    for version in (key.primary.next().0..=key.latest().0).rev().map(Version) {
        let staging = read(records, &at::staged(key.id, version))?;
        let Some(Staging::Released { at, revision }) = staging else { continue };
        if revision <= key.revision {
            break;
        }
        // Callers send the revision back as a precondition, so the current one must come only with
        // the current record.
        match view::key_by_id(records, key.id)?.filter(|current| current.revision == revision) {
            Some(current) if current.latest() == key.latest() => return Ok(current),
            Some(_) => {}
            None => key.revision = revision,
        }
        key.updated_at = at;
        key.make_primary(version);
        break;
    }
    Ok(key)
}

impl Change {
    /// Whether this change can add material that `backup_before_use` applies to. This decides only
    /// which proposers wait: the state machine marks the material wherever it is stored.
    pub fn adds_material(&self) -> bool {
        if let Self::Key(change) = self {
            return change.adds_material();
        }
        matches!(
            self,
            Self::Ca(
                CaChange::CreateCa(_)
                    | CaChange::RollOverCa(_)
                    | CaChange::CreateLinkedCa(_)
                    | CaChange::RollOverLinkedCa(_)
            ) | Self::Exposure(ExposureChange::RotateExposed(_))
                | Self::Succession(_)
        )
    }
}

impl ApplyContext<'_> {
    /// Queues new material if it must wait for a backup, and returns the version's
    /// [`KeyVersion::awaits_backup`].
    pub(crate) fn queue_for_backup(
        &mut self,
        key: KeyId,
        version: Version,
    ) -> Result<Option<Revision>, ApplyError> {
        let is_on = backup_before_use(&self.draft)?;
        // The first full backup of a chain includes all material from before continuous backup.
        if !is_on && view::backup_progress(&self.draft)?.is_none() {
            return Ok(None);
        }
        let is_exempt = |(namespace, name): (Namespace, KeyName)| {
            namespace == Namespace::SYSTEM && name.as_str() != LINEAGE_KEY_NAME
        };
        if read(&self.draft, &at::key_name(key))?.is_some_and(is_exempt) {
            return Ok(None);
        }
        if !is_on {
            self.note_unguarded_material(self.revision)?;
            return Ok(None);
        }
        let entry = PendingVersion { added: self.revision, key, version };
        self.draft.put(entry.record(), &entry);
        let mut pending = self.pending_key(key)?.unwrap_or_default();
        pending.count += 1;
        self.draft.put(pending_key_record(key), &pending);
        Ok(Some(self.revision))
    }

    /// If the stored `version` is pending, arranges that its release makes it primary, and returns
    /// `true`. Otherwise the caller must make it primary now.
    pub(crate) fn defer_promotion(
        &mut self,
        key: &Key,
        version: Version,
    ) -> Result<bool, ApplyError> {
        let Some(mut pending) = self.pending_key(key.id)? else { return Ok(false) };
        // A primary version without material cannot serve in the meantime.
        if key.lifecycle.awaits_import || self.load_version(key, version)?.awaits_backup.is_none() {
            return Ok(false);
        }
        pending.promotions.insert(version);
        self.draft.put(pending_key_record(key.id), &pending);
        Ok(true)
    }

    /// If `minimum` takes the primary version out of use, promotes its pending successor at once, so
    /// that the revocation need not wait for a backup. The successor is still unusable until then.
    pub(crate) fn promote_for_minimum(
        &mut self,
        key: &mut Key,
        minimum: Version,
    ) -> Result<(), ApplyError> {
        let pending = self.pending_key(key.id)?.filter(|_| minimum > key.primary);
        for &version in pending.unwrap_or_default().promotions.range(minimum..).rev() {
            if self.load_version(key, version)?.state.kind().allows(Operation::Protect) {
                self.promote(key, version)?;
                return self.append_key_event(key, version, "promote_version");
            }
        }
        Ok(())
    }

    /// Keeps the key's pending versions from becoming primary when they are released.
    pub(crate) fn cancel_promotions(&mut self, id: KeyId) -> Result<(), ApplyError> {
        if let Some(mut pending) = self.pending_key(id)? {
            pending.promotions.clear();
            self.draft.put(pending_key_record(id), &pending);
        }
        Ok(())
    }

    /// Takes a version out of the queue. The caller must save the version.
    pub(crate) fn unqueue_for_backup(
        &mut self,
        id: KeyId,
        stored: &mut KeyVersion,
    ) -> Result<(), ApplyError> {
        let Some(added) = stored.awaits_backup.take() else { return Ok(()) };
        self.draft.remove(PendingVersion { added, key: id, version: stored.version }.record());
        if let Some(mut pending) = self.pending_key(id)?.filter(|pending| pending.count > 1) {
            pending.count -= 1;
            pending.promotions.remove(&stored.version);
            self.draft.put(pending_key_record(id), &pending);
            return Ok(());
        }
        self.draft.remove(pending_key_record(id));
        // `put_key` has kept the key out of the rotation queue.
        if let Some(due) = self.load_key(id)?.rotates_at() {
            self.draft.put(at::due(ScheduledAction::Rotate, due, id, WHOLE_KEY), &());
        }
        Ok(())
    }

    /// Releases a batch of the versions that are backed up, or of all if the setting is off.
    pub(crate) fn release_due_versions(&mut self) -> Result<(), ApplyError> {
        let through = releasable_through(&self.draft)?;
        let mut due = queue(&self.draft, RELEASE_BATCH_SIZE)?;
        due.retain(|entry| entry.added.0 <= through);
        if let Some(last) = due.last()
            && !backup_before_use(&self.draft)?
        {
            self.note_unguarded_material(last.added)?;
        }
        due.into_iter().try_for_each(|entry| self.release(entry))
    }

    /// Releases all versions during a restore or recovery. The old cluster may have used them, and
    /// its log indexes mean nothing to the new one.
    pub(crate) fn release_inherited_versions(&mut self) -> Result<(), ApplyError> {
        if view::last_unguarded_material(&self.draft)? > 0 {
            self.draft.remove(vec![tables::UNGUARDED_MATERIAL]);
        }
        queue(&self.draft, usize::MAX)?.into_iter().try_for_each(|entry| self.release(entry))
    }

    fn release(&mut self, entry: PendingVersion) -> Result<(), ApplyError> {
        let version = entry.version;
        let mut key = self.load_key(entry.key)?;
        let mut stored = self.load_version(&key, version)?;
        let pending = self.pending_key(key.id)?.unwrap_or_default();
        let becomes_primary = pending.promotions.contains(&version)
            && version > key.primary
            && stored.state.kind().allows(Operation::Protect);
        self.unqueue_for_backup(key.id, &mut stored)?;
        // As in a rewrap, no revision changes, so the ETag from the key's creation stays valid.
        self.draft.put(at::version(key.id, version), &stored);
        if !becomes_primary {
            return Ok(());
        }
        self.promote(&mut key, version)?;
        let key = self.save_key(key)?;
        self.append_key_event(&key, version, "promote_version")
    }

    /// Makes a version primary whose promotion was deferred. The caller must save the key.
    fn promote(&mut self, key: &mut Key, version: Version) -> Result<(), ApplyError> {
        let staging = Staging::Released { at: self.now, revision: self.revision };
        self.draft.put(at::staged(key.id, version), &staging);
        if version != key.primary.next() {
            key.lifecycle.retirement.not_before = self.now;
        }
        key.make_primary(version);
        // A version from a key backup brings its usage counts.
        key.lifecycle.needs_rotation = self.reached_rotation_threshold(key, version)?;
        Ok(())
    }

    fn pending_key(&self, id: KeyId) -> Result<Option<PendingKey>, StateReadError> {
        read(&self.draft, &pending_key_record(id))
    }
}
