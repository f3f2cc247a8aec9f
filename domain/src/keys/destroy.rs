//! The end of keys and versions: scheduled, cancelled, and carried out when it is due.

use terms::{KeyId, Namespace, Span, Time, Version};

use super::change::Target;
use super::place::{self as at, Due, WHOLE};
use super::state::{Key, KeyState, KeyVersion, VersionState};
use super::write::{destroyed, destruction_scheduled};
use crate::cluster::Settings;
use crate::kek::Counting;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Receipt, Records, Reject, Stop};

/// Destructions carried out by one tick.
const DESTROYED_AT_ONCE: usize = 64;

impl<R: Records> Applying<'_, R> {
    /// Schedules the destruction of a key and all its versions.
    pub(crate) fn schedule_key_destruction(
        &mut self,
        target: &Target,
        after: Option<Span>,
    ) -> Result<Receipt, Stop> {
        let mut key = self.living(target)?;
        if key.deletion_protection {
            return Err(protected());
        }
        let at = self.destruction_time(after)?;
        key.state = KeyState::DestructionScheduled { at };
        self.draft.put(at::due(Due::DestroyKey, at, key.id, WHOLE), &());
        self.changed(key)
    }

    /// The key is disabled afterwards: using it again takes a decision of its own.
    pub(crate) fn cancel_key_destruction(&mut self, target: &Target) -> Result<Receipt, Stop> {
        let mut key = self.target(target)?;
        let at = match key.state {
            KeyState::DestructionScheduled { at } => at,
            KeyState::Enabled => return Err(nothing_to_cancel("the key is enabled").into()),
            KeyState::Disabled => return Err(nothing_to_cancel("the key is disabled").into()),
            KeyState::Destroyed { .. } => {
                return Err(Reject::WrongKeyState { state: key.state }.into());
            }
        };
        self.draft.remove(at::due(Due::DestroyKey, at, key.id, WHOLE));
        key.state = KeyState::Disabled;
        self.changed(key)
    }

    pub(crate) fn schedule_version_destruction(
        &mut self,
        target: &Target,
        v: Version,
        after: Option<Span>,
    ) -> Result<Receipt, Stop> {
        let key = self.target(target)?;
        if key.deletion_protection {
            return Err(protected());
        }
        let at = self.destruction_time(after)?;
        let receipt = self.alter_version(target, v, |state| match state {
            VersionState::Enabled(wrapped) | VersionState::Disabled(wrapped) => {
                Ok(VersionState::DestructionScheduled { wrapped, at })
            }
            VersionState::DestructionScheduled { .. } => Err(destruction_scheduled(v)),
            VersionState::Destroyed { .. } => Err(destroyed(v)),
        })?;
        self.draft.put(at::due(Due::DestroyVersion, at, key.id, v), &());
        Ok(receipt)
    }

    pub(crate) fn cancel_version_destruction(
        &mut self,
        target: &Target,
        v: Version,
    ) -> Result<Receipt, Stop> {
        let key = self.target(target)?;
        let mut due = None;
        let receipt = self.alter_version(target, v, |state| match state {
            VersionState::DestructionScheduled { wrapped, at } => {
                due = Some(at);
                Ok(VersionState::Disabled(wrapped))
            }
            VersionState::Enabled(_) => Err(nothing_to_cancel(&format!("version {v} is enabled"))),
            VersionState::Disabled(_) => {
                Err(nothing_to_cancel(&format!("version {v} is disabled")))
            }
            VersionState::Destroyed { .. } => Err(destroyed(v)),
        })?;
        if let Some(at) = due {
            self.draft.remove(at::due(Due::DestroyVersion, at, key.id, v));
        }
        Ok(receipt)
    }

    fn destruction_time(&self, after: Option<Span>) -> Result<Time, Stop> {
        let settings = read::<Settings>(&self.draft, &crate::at::settings())?.unwrap_or_default();
        let least = settings.min_destruction_after;
        let after = after.unwrap_or(least);
        if after < least {
            let seconds = least.0 / 1000;
            return Err(Reject::Invalid(format!("`after` must be at least {seconds}s")).into());
        }
        Ok(self.now.plus(after))
    }

    /// Destroys what is due at the log's time: the wrapped bytes leave the state.
    pub(crate) fn destroy_due(&mut self) -> Result<Receipt, Stop> {
        for kind in [Due::DestroyKey, Due::DestroyVersion] {
            for (record, _) in self.draft.scan(&at::all_due(kind), None, DESTROYED_AT_ONCE)? {
                let (at, id, version) = at::parse_due(&record)?;
                if at > self.now {
                    break;
                }
                self.draft.remove(record);
                self.append_destroyed(id, version)?;
                if version == WHOLE {
                    self.destroy_key(id)?;
                } else {
                    self.destroy_version(id, version)?;
                    let key = self.key_of(id)?;
                    self.changed(key)?;
                }
            }
        }
        Ok(Receipt::Done)
    }

    fn append_destroyed(&mut self, id: KeyId, version: Version) -> Result<(), Stop> {
        let Key { namespace, name, .. } = self.key_of(id)?;
        let keys = vec![self.key_named(&namespace, &name, Some(version))?];
        let action = if version == WHOLE { "destroy_key" } else { "destroy_version" };
        self.append(audit::Leaf { namespace: namespace.into(), keys, ..self.event(action, []) });
        Ok(())
    }

    pub(crate) fn destroy_key(&mut self, id: KeyId) -> Result<(), Stop> {
        let mut key = self.key_of(id)?;
        for version in 1..=key.primary.0 {
            self.destroy_version(id, Version(version))?;
        }
        key.state = KeyState::Destroyed { at: self.now };
        self.changed(key)?;
        Ok(())
    }

    pub(crate) fn destroy_version(&mut self, id: KeyId, version: Version) -> Result<(), Stop> {
        let record = at::version(id, version);
        let mut held = read::<KeyVersion>(&self.draft, &record)?
            .ok_or_else(|| Broken(format!("version {version} of the key {id} is missing")))?;
        if let VersionState::DestructionScheduled { at, .. } = held.state {
            self.draft.remove(at::due(Due::DestroyVersion, at, id, version));
        }
        let Some(wrapped) = held.state.wrapped() else { return Ok(()) };
        self.count_under(wrapped.epoch, id, version, Counting::Leaves)?;
        self.unmark_exposed(id, version)?;
        held.state = VersionState::Destroyed { at: self.now };
        held.revision = self.revision;
        self.draft.put(record, &held);
        Ok(())
    }

    /// The key that another record tells of.
    fn key_of(&self, id: KeyId) -> Result<Key, Stop> {
        let named = read::<(Namespace, String)>(&self.draft, &at::key_name(id))?;
        let key = match named {
            Some((namespace, name)) => read::<Key>(&self.draft, &at::key(&namespace, &name))?,
            None => None,
        };
        Ok(key.ok_or_else(|| Broken(format!("the key {id} is missing")))?)
    }
}

fn nothing_to_cancel(state: &str) -> Reject {
    Reject::WrongState(format!("there is no destruction to cancel: {state}"))
}

fn protected() -> Stop {
    Reject::WrongState("the key's deletion protection is on: turn it off first".into()).into()
}
