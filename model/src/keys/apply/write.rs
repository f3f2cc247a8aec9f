//! Writes keys and versions, keeping their schedule queues, counters and state history up to date.

use model_types::limits::PUBLISHED_KEYS_MAX;
use model_types::{KeyId, Namespace, Operation, Span, State, Time, Version};

use crate::kek::{Counting, Wraps};
use crate::keys::lifecycle::{LIFE_FORMAT, Phase, Staging, Transition};
use crate::keys::record_keys::{self as at, Due, WHOLE};
use crate::keys::residual_copies::Deletion;
use crate::keys::state::{Key, KeyVersion, Wrapped};
use crate::keys::view;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Receipt, Records, Reject, Stop};

const TRANSITIONS_MAX: usize = 16;

impl<R: Records> Applying<'_, R> {
    pub(crate) fn knows_life(&self) -> Result<bool, Stop> {
        Ok(self.cluster()?.format >= LIFE_FORMAT)
    }

    /// Adds a new version to a key and makes it primary.
    pub(crate) fn take_next_version(
        &mut self,
        key: Key,
        wrapped: &Wrapped,
    ) -> Result<Receipt, Stop> {
        let next = key.latest().next();
        self.take_version(
            key,
            KeyVersion::new(next, Some(wrapped.clone()), self.now, self.revision),
        )
    }

    pub(crate) fn take_version(&mut self, mut key: Key, next: KeyVersion) -> Result<Receipt, Stop> {
        if key.primary != key.latest() {
            key.life.retirement.not_before = self.now;
        }
        key.life.latest = self.knows_life()?.then_some(next.version);
        key.make_primary(next.version);
        self.add_version(key.id, next)?;
        key.schedule_rotation(self.now);
        self.changed(key)
    }

    pub(crate) fn add_version(&mut self, id: KeyId, new: KeyVersion) -> Result<(), Stop> {
        if let Some(wrapped) = &new.wrapped {
            self.take_material(id, new.version, wrapped)?;
        }
        self.put_version(id, None, &KeyVersion { revision: self.revision, ..new });
        Ok(())
    }

    pub(crate) fn take_material(
        &mut self,
        id: KeyId,
        version: Version,
        wrapped: &Wrapped,
    ) -> Result<(), Stop> {
        let active = self.cluster()?.active_epoch;
        if wrapped.epoch != active {
            return Err(Reject::StaleEpoch { active }.into());
        }
        self.count_under(active, id, version, Counting::Comes)?;
        self.count_wraps(active, Wraps { all: 1, moved: 0 })
    }

    pub(crate) fn delete_material(&mut self, id: KeyId, held: &mut KeyVersion) -> Result<(), Stop> {
        if let Some(wrapped) = held.wrapped.take() {
            self.count_under(wrapped.epoch, id, held.version, Counting::Leaves)?;
            self.unmark_exposed(id, held.version)?;
            if self.knows_life()? {
                self.draft.put(at::deletion(), &Deletion { at: self.now, revision: self.revision });
            }
        }
        Ok(())
    }

    /// Loads a key that another record refers to. A missing key means that the state is corrupt.
    pub(crate) fn key_of(&self, id: KeyId) -> Result<Key, Broken> {
        view::key_by_id(&self.draft, id)?.ok_or_else(|| Broken(format!("the key {id} is missing")))
    }

    pub(crate) fn version_of(&self, key: &Key, version: Version) -> Result<KeyVersion, Stop> {
        let missing = || Reject::NotFound(format!("version {version} of the key {}", key.name));
        Ok(view::version(&self.draft, key.id, version)?.ok_or_else(missing)?)
    }

    /// Stores a changed key version. The caller must also write the key, so that the key's revision
    /// changes.
    pub(crate) fn version_changed(
        &mut self,
        key: &Key,
        held: KeyVersion,
    ) -> Result<KeyVersion, Stop> {
        let before = self.version_of(key, held.version)?;
        let held = KeyVersion { revision: self.revision, ..held };
        self.put_version(key.id, Some(&before), &held);
        // Destroying a key destroys all its versions. Recording each of them would flood the
        // bounded state history.
        if before.state.word() != held.state.word() && key.state.destroyed_at().is_none() {
            self.note_transition(key, Some(held.version), held.state.word())?;
        }
        Ok(held)
    }

    fn put_version(&mut self, id: KeyId, before: Option<&KeyVersion>, held: &KeyVersion) {
        let queues: [(Due, When<KeyVersion>); 2] = [
            (Due::DestroyVersion, |held| held.state.destroy_at()),
            (Due::Material, KeyVersion::material_expires_at),
        ];
        for (kind, when) in queues {
            self.requeue(kind, (id, held.version), before.and_then(when), when(held));
        }
        self.draft.put(at::version(id, held.version), held);
    }

    pub(crate) fn changed(&mut self, key: Key) -> Result<Receipt, Stop> {
        Ok(Receipt::Key(Box::new(self.revised(key)?)))
    }

    pub(crate) fn revised(&mut self, mut key: Key) -> Result<Key, Stop> {
        (key.updated_at, key.revision) = (self.now, self.revision);
        key.life.retirement.next_at = self.next_retirement(&key)?;
        self.put_key(&key)?;
        Ok(key)
    }

    pub(crate) fn next_retirement(&self, key: &Key) -> Result<Option<Time>, Stop> {
        let retirement = key.life.retirement;
        let successor = Version(retirement.passed.saturating_add(2));
        match retirement.after {
            Some(after)
                if successor <= key.primary && key.state.word().allows(Operation::Maintain) =>
            {
                let replaced_at = match read(&self.draft, &at::staged(key.id, successor))? {
                    Some(Staging::Promoted { at }) => at,
                    Some(Staging::Waiting) | None => self.version_of(key, successor)?.created_at,
                };
                Ok(Some(replaced_at.max(retirement.not_before).plus(after)))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Stores a key and updates its indexes, without changing its revision.
    pub(crate) fn put_key(&mut self, key: &Key) -> Result<(), Stop> {
        let record = at::key(&key.namespace, &key.name);
        let before = read::<Key>(&self.draft, &record)?;
        let queues: [(Due, When<Key>); 4] = [
            (Due::DestroyKey, |key| key.state.destroy_at()),
            (Due::Rotate, Key::rotates_at),
            (Due::Date, Key::next_date),
            (Due::Retire, |key| key.life.retirement.next_at),
        ];
        for (kind, when) in queues {
            self.requeue(kind, (key.id, WHOLE), before.as_ref().and_then(when), when(key));
        }
        self.count_key(before.as_ref(), key)?;
        match (before.as_ref().is_some_and(Key::is_published), key.is_published()) {
            (false, true) => self.publish(key)?,
            (true, false) => self.draft.remove(at::published(&key.namespace, key.id)),
            (false, false) | (true, true) => {}
        }
        if let Some(before) = before.filter(|before| before.state.word() != key.state.word()) {
            self.note_transition(&before, None, key.state.word())?;
        }
        if key.is_rotated_by_its_owner() {
            self.review_left_out(key)?;
        }
        self.draft.put(record, key);
        Ok(())
    }

    /// Removes a key from the list of keys awaiting manual rotation once it is rotated or
    /// permanently out of use.
    fn review_left_out(&mut self, key: &Key) -> Result<(), Stop> {
        let record = at::left_out(key.id);
        let has_ended = key.state.destroyed_at().is_some()
            || !matches!(key.life.phase, Phase::PreActive | Phase::Active);
        if read(&self.draft, &record)?.is_some_and(|latest| has_ended || key.primary > latest) {
            self.draft.remove(record);
        }
        Ok(())
    }

    fn publish(&mut self, key: &Key) -> Result<(), Stop> {
        if self.draft.scan(&at::all_published(&key.namespace), None, PUBLISHED_KEYS_MAX)?.len()
            == PUBLISHED_KEYS_MAX
        {
            let why = format!(
                "at most {PUBLISHED_KEYS_MAX} keys of a namespace may have the label jwks=true"
            );
            return Err(Reject::Invalid(why).into());
        }
        self.draft.put(at::published(&key.namespace, key.id), &key.id);
        Ok(())
    }

    fn requeue(
        &mut self,
        kind: Due,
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
    fn note_transition(
        &mut self,
        key: &Key,
        version: Option<Version>,
        state: State,
    ) -> Result<(), Stop> {
        if key.namespace != Namespace::system() && self.knows_life()? {
            let mut all = view::transitions(&self.draft, key)?;
            let (by, revision) = (self.by.clone(), self.revision);
            all.push(Transition { version, state, at: self.now, by, revision });
            let kept = &all[all.len().saturating_sub(TRANSITIONS_MAX)..];
            self.draft.put(at::transitions(key.id), &kept);
        }
        Ok(())
    }
}

impl Key {
    /// Schedules the next rotation. Jitter only shortens the period, and is derived from the random
    /// key id so that all replicas agree.
    pub(crate) fn schedule_rotation(&mut self, since: Time) {
        let turn = u128::from(self.latest().0).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let drawn = u128::from_be_bytes(self.id.0) ^ turn;
        let early = self.life.jitter.map_or(0, |jitter| drawn % (u128::from(jitter.0) + 1));
        let early = u64::try_from(early).expect("it is at most the jitter");
        if let Some(rotation) = &mut self.rotation {
            rotation.next_at = since.plus(Span(rotation.period.0.saturating_sub(early)));
        }
    }

    /// Makes `version` primary. It must have key material and be below its message limit.
    pub(crate) fn make_primary(&mut self, version: Version) {
        self.primary = version;
        (self.life.is_worn, self.life.awaits_import) = (false, false);
        self.life.retirement.passed = self.life.retirement.passed.min(version.0 - 1);
        self.standing().settle();
    }
}

/// Returns the time at which a key or version is due in one of the schedule queues.
type When<T> = fn(&T) -> Option<Time>;

pub(crate) fn allowed(key: &Key, operation: Operation) -> Result<(), Reject> {
    let state = key.state.word();
    if state.allows(operation) {
        return Ok(());
    }
    let refusal = Reject::WrongKeyState { state: key.state };
    Err(nothing_to_cancel("the key", state, operation).unwrap_or(refusal))
}

pub(crate) fn version_allowed(held: &KeyVersion, operation: Operation) -> Result<(), Reject> {
    let (state, what) = (held.state.word(), format!("version {}", held.version));
    if state.allows(operation) {
        return Ok(());
    }
    let refusal = Reject::WrongState(state.refusal(&what));
    Err(nothing_to_cancel(&what, state, operation).unwrap_or(refusal))
}

fn nothing_to_cancel(what: &str, state: State, operation: Operation) -> Option<Reject> {
    (operation == Operation::CancelDestruction && state != State::Destroyed).then(|| {
        Reject::WrongState(format!("there is no destruction to cancel: {what} is {state}"))
    })
}
