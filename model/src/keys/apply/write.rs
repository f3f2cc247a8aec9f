//! Stores keys and key versions, and updates what is derived from them: the queues of scheduled
//! actions, the counters, and each key's history of state changes.

use model_types::limits::PUBLISHED_KEYS_MAX;
use model_types::{KeyId, Namespace, Operation, Span, State, Time, Version};

use crate::kek::{EpochIndexUpdate, WrapCounts};
use crate::keys::lifecycle::{LIFECYCLE_FORMAT, Phase, Staging, Transition};
use crate::keys::names::NameStatus;
use crate::keys::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use crate::keys::state::{Key, KeyVersion, WrappedMaterial};
use crate::keys::view;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject, StateReadError};

pub(super) const TRANSITIONS_MAX: usize = 16;

impl ApplyContext<'_> {
    pub(crate) fn supports_lifecycle(&self) -> Result<bool, ApplyError> {
        Ok(self.cluster()?.format >= LIFECYCLE_FORMAT)
    }

    pub(crate) fn has_format_6(&self) -> Result<bool, ApplyError> {
        Ok(self.cluster()?.format >= crate::FORMAT_6)
    }

    pub(crate) fn has_format_7(&self) -> Result<bool, ApplyError> {
        Ok(self.cluster()?.format >= crate::FORMAT_7)
    }

    pub(crate) fn has_format_8(&self) -> Result<bool, ApplyError> {
        Ok(self.cluster()?.format >= crate::FORMAT_8)
    }

    /// Adds a new version to a key and makes it primary.
    pub(crate) fn rotate_to_next_version(
        &mut self,
        key: Key,
        wrapped: &WrappedMaterial,
    ) -> Result<Receipt, ApplyError> {
        let next = key.latest().next();
        if self.by == crate::Principal::Cluster && self.cluster()?.format >= crate::AWS_FORMAT {
            self.draft.put(at::automatic_version(key.id, next), &());
        }
        self.add_primary_version(
            key,
            KeyVersion::new(next, Some(wrapped.clone()), self.now, self.revision),
        )
    }

    pub(crate) fn add_primary_version(
        &mut self,
        mut key: Key,
        next: KeyVersion,
    ) -> Result<Receipt, ApplyError> {
        let version = next.version;
        self.add_version(key.id, next)?;
        if !self.defer_promotion(&key, version)? {
            if key.primary != key.latest() {
                key.lifecycle.retirement.not_before = self.now;
            }
            key.make_primary(version);
        }
        key.lifecycle.latest = self.supports_lifecycle()?.then_some(version);
        self.note_new_version(&mut key, version)?;
        key.schedule_rotation(self.now);
        self.save_key_with_receipt(key)
    }

    pub(crate) fn add_version(&mut self, id: KeyId, mut new: KeyVersion) -> Result<(), ApplyError> {
        self.register_material(id, &mut new)?;
        self.put_version(id, None, &KeyVersion { revision: self.revision, ..new });
        Ok(())
    }

    /// Accounts for the material that a version has just received. All new material passes through
    /// here. The caller must store the version.
    pub(crate) fn register_material(
        &mut self,
        id: KeyId,
        stored: &mut KeyVersion,
    ) -> Result<(), ApplyError> {
        stored.awaits_backup = None;
        let Some(wrapped) = &stored.wrapped else { return Ok(()) };
        let active = self.cluster()?.active_epoch;
        if wrapped.epoch != active {
            return Err(Reject::StaleEpoch { active }.into());
        }
        stored.awaits_backup = self.queue_for_backup(id, stored.version)?;
        self.update_epoch_index(active, id, stored.version, EpochIndexUpdate::Add)?;
        self.count_wraps(active, WrapCounts { all: 1, moved: 0 })
    }

    pub(crate) fn delete_material(
        &mut self,
        id: KeyId,
        stored: &mut KeyVersion,
    ) -> Result<(), ApplyError> {
        self.record_public_key(id, stored)?;
        if let Some(wrapped) = stored.wrapped.take() {
            self.update_epoch_index(wrapped.epoch, id, stored.version, EpochIndexUpdate::Remove)?;
            self.unmark_exposed(id, stored.version)?;
            self.unqueue_for_backup(id, stored)?;
            if self.supports_lifecycle()? {
                self.record_deletion(id)?;
            }
        }
        Ok(())
    }

    /// Loads a key that another record refers to. A missing key means that the state is corrupt.
    pub(crate) fn load_key(&self, id: KeyId) -> Result<Key, StateReadError> {
        view::key_by_id(&self.draft, id)?
            .ok_or_else(|| StateReadError(format!("the key {id} is missing")))
    }

    pub(crate) fn load_version(
        &self,
        key: &Key,
        version: Version,
    ) -> Result<KeyVersion, ApplyError> {
        let missing =
            || Reject::not_found(Noun::VERSION, format_args!("{version} of the key {}", key.name));
        Ok(view::version(&self.draft, key.id, version)?.ok_or_else(missing)?)
    }

    /// Stores a changed key version. The caller must also write the key, so that the key's revision
    /// changes.
    pub(crate) fn save_version(
        &mut self,
        key: &Key,
        stored: KeyVersion,
    ) -> Result<KeyVersion, ApplyError> {
        let before = self.load_version(key, stored.version)?;
        let stored = KeyVersion { revision: self.revision, ..stored };
        self.put_version(key.id, Some(&before), &stored);
        if before.state.destroy_at().is_some() && stored.state.destroy_at().is_none() {
            self.forget_blocked_use(key.id, stored.version)?;
        }
        // Add the version's state change to the key's history, unless the whole key is being
        // destroyed. The history has a limited length, and one entry per destroyed version would
        // push out everything else.
        if before.state.kind() != stored.state.kind() && key.state.destroyed_at().is_none() {
            self.record_transition(key, Some(stored.version), stored.state.kind())?;
        }
        Ok(stored)
    }

    pub(super) fn put_version(
        &mut self,
        id: KeyId,
        before: Option<&KeyVersion>,
        stored: &KeyVersion,
    ) {
        let queues: [(ScheduledAction, DueTimeFn<KeyVersion>); 2] = [
            (ScheduledAction::DestroyVersion, |stored| stored.state.destroy_at()),
            (ScheduledAction::Material, KeyVersion::material_expires_at),
        ];
        for (kind, when) in queues {
            self.requeue(kind, (id, stored.version), before.and_then(when), when(stored));
        }
        self.draft.put(at::version(id, stored.version), stored);
    }

    pub(crate) fn save_key_with_receipt(&mut self, key: Key) -> Result<Receipt, ApplyError> {
        Ok(Receipt::Key(Box::new(self.save_key(key)?)))
    }

    pub(crate) fn save_key(&mut self, mut key: Key) -> Result<Key, ApplyError> {
        (key.updated_at, key.revision) = (self.now, self.revision);
        key.lifecycle.retirement.next_at = self.next_retirement(&key)?;
        // A key whose destruction is cancelled needs its name again.
        if key.is_name_released() && !key.is_deleted() {
            key.lifecycle.extensions.name = NameStatus::Held;
        }
        self.put_key(&key)?;
        Ok(key)
    }

    pub(crate) fn next_retirement(&self, key: &Key) -> Result<Option<Time>, ApplyError> {
        let retirement = key.lifecycle.retirement;
        let successor = Version(retirement.passed.saturating_add(2));
        match retirement.after {
            Some(after)
                if successor <= key.primary && key.state.kind().allows(Operation::Maintain) =>
            {
                let replaced_at = match read(&self.draft, &at::staged(key.id, successor))? {
                    Some(Staging::Promoted { at } | Staging::Released { at, .. }) => at,
                    Some(Staging::Waiting) | None => self.load_version(key, successor)?.created_at,
                };
                Ok(Some(replaced_at.max(retirement.not_before).plus(after)))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Stores a key and updates its indexes, without changing its revision.
    pub(crate) fn put_key(&mut self, key: &Key) -> Result<(), ApplyError> {
        let record = at::key(&key.namespace, &key.name);
        let before = read::<Key>(&self.draft, &record)?;
        let queues: [(ScheduledAction, DueTimeFn<Key>); 4] = [
            (ScheduledAction::DestroyKey, |key| key.state.destroy_at()),
            (ScheduledAction::Rotate, Key::rotates_at),
            (ScheduledAction::Date, Key::next_transition_at),
            (ScheduledAction::Retire, |key| key.lifecycle.retirement.next_at),
        ];
        for (kind, when) in queues {
            self.requeue(kind, (key.id, WHOLE_KEY), before.as_ref().and_then(when), when(key));
        }
        // Automatic rotation pauses, or it would add versions for as long as backups fail.
        if key.rotates_at().is_some() && crate::view::key_awaits_backup(&self.draft, key.id)? {
            self.requeue(ScheduledAction::Rotate, (key.id, WHOLE_KEY), key.rotates_at(), None);
        }
        self.count_key(before.as_ref(), key)?;
        match (before.as_ref().is_some_and(Key::is_published), key.is_published()) {
            (false, true) => self.publish(key)?,
            (true, false) => self.draft.remove(at::published(&key.namespace, key.id)),
            (false, false) | (true, true) => {}
        }
        if let Some(before) = before.filter(|before| before.state.kind() != key.state.kind()) {
            self.record_transition(&before, None, key.state.kind())?;
            self.forget_blocked_use(key.id, WHOLE_KEY)?;
        }
        if key.is_rotated_by_its_owner() {
            self.update_skipped_rotation(key)?;
        }
        self.draft.put(record, key);
        Ok(())
    }

    /// Removes a key from the list of keys awaiting manual rotation once it is rotated or
    /// permanently out of use.
    fn update_skipped_rotation(&mut self, key: &Key) -> Result<(), ApplyError> {
        let record = at::skipped_rotation(key.id);
        let has_ended = key.state.destroyed_at().is_some()
            || !matches!(key.lifecycle.phase, Phase::PreActive | Phase::Active);
        if read(&self.draft, &record)?.is_some_and(|latest| has_ended || key.primary > latest) {
            self.draft.remove(record);
        }
        Ok(())
    }

    fn publish(&mut self, key: &Key) -> Result<(), ApplyError> {
        if self.draft.scan(&at::all_published(&key.namespace), None, PUBLISHED_KEYS_MAX)?.len()
            == PUBLISHED_KEYS_MAX
        {
            let message = format!(
                "at most {PUBLISHED_KEYS_MAX} keys of a namespace may have the label jwks=true"
            );
            return Err(Reject::Invalid(message).into());
        }
        self.draft.put(at::published(&key.namespace, key.id), &key.id);
        Ok(())
    }

    fn requeue(
        &mut self,
        kind: ScheduledAction,
        (id, version): (KeyId, Version),
        before: Option<Time>,
        after: Option<Time>,
    ) {
        if before != after {
            if let Some(time) = before {
                self.draft.remove(at::due(kind, time, id, version));
            }
            if let Some(time) = after {
                self.draft.put(at::due(kind, time, id, version), &());
            }
        }
    }

    /// Appends a state change to the key's history. `key` is the value before the change.
    fn record_transition(
        &mut self,
        key: &Key,
        version: Option<Version>,
        state: State,
    ) -> Result<(), ApplyError> {
        if key.namespace != Namespace::system() && self.supports_lifecycle()? {
            let mut all = view::transitions(&self.draft, key)?;
            let by = self.by.clone();
            let revision = self.revision;
            all.push(Transition { version, state, at: self.now, by, revision });
            let recent = &all[all.len().saturating_sub(TRANSITIONS_MAX)..];
            self.draft.put(at::transitions(key.id), &recent);
        }
        Ok(())
    }
}

impl Key {
    /// Schedules the key's next automatic rotation. Jitter can move it earlier but never later. The
    /// jitter is derived from the key id, so that all replicas compute the same time.
    pub(crate) fn schedule_rotation(&mut self, since: Time) {
        let version_salt = u128::from(self.latest().0).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let random = u128::from_be_bytes(self.id.0) ^ version_salt;
        let early = self.lifecycle.jitter.map_or(0, |jitter| random % (u128::from(jitter.0) + 1));
        let early = u64::try_from(early).expect("the offset is at most the jitter, which is a u64");
        if let Some(rotation) = &mut self.rotation {
            rotation.next_at = since.plus(Span(rotation.period.0.saturating_sub(early)));
        }
    }

    /// Makes `version` the key's primary version. That version must have key material, and must not
    /// have reached its algorithm's limit on encrypted messages.
    pub(crate) fn make_primary(&mut self, version: Version) {
        self.primary = version;
        (self.lifecycle.needs_rotation, self.lifecycle.awaits_import) = (false, false);
        self.lifecycle.retirement.passed = self.lifecycle.retirement.passed.min(version.0 - 1);
        self.lifecycle_mut().refresh_state();
    }
}

/// A function that returns when a scheduled action, such as rotation or destruction, is due for a
/// key or key version.
type DueTimeFn<T> = fn(&T) -> Option<Time>;

pub(crate) fn check_key_state(key: &Key, operation: Operation) -> Result<(), Reject> {
    let state = key.state.kind();
    if state.allows(operation) {
        return Ok(());
    }
    let rejection = Reject::WrongKeyState { state: key.state };
    Err(nothing_to_cancel("the key", state, operation).unwrap_or(rejection))
}

pub(crate) fn check_version_state(stored: &KeyVersion, operation: Operation) -> Result<(), Reject> {
    let state = stored.state.kind();
    let subject = format!("version {}", stored.version);
    if state.allows(operation) {
        return Ok(());
    }
    let rejection = Reject::wrong_version_state(stored.version, state);
    Err(nothing_to_cancel(&subject, state, operation).unwrap_or(rejection))
}

fn nothing_to_cancel(subject: &str, state: State, operation: Operation) -> Option<Reject> {
    (operation == Operation::CancelDestruction && state != State::Destroyed).then(|| {
        Reject::WrongState(format!("there is no destruction to cancel: {subject} is {state}"))
    })
}
