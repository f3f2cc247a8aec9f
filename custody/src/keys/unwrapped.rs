//! From a version in the state to its bytes in memory, through the cache or the slot.

use std::sync::Arc;

use crypto::{SecretBytes, Suite};
use decision::{Error, Permit, UseKeys};
use domain::{Key, KeyState, KeyVersion, Records, VersionState, Wrapped, view};
use terms::{KeyId, Protection, Version};
use wrapping::Bound;

use super::Keys;

/// A version that may be used, as one view showed it.
#[derive(Debug)]
pub(super) struct Usable {
    pub(super) key: Key,
    pub(super) version: Version,
    pub(super) suite: Suite,
    wrapped: Wrapped,
}

impl Usable {
    pub(super) fn id(&self) -> (KeyId, Version) {
        (self.key.id, self.version)
    }
}

/// The version that a key encrypts with.
pub(super) fn primary(records: &impl Records, key: Key) -> Result<Usable, Error> {
    let primary = key.primary;
    usable(records, key, primary)
}

/// Reads a version of a key if both allow uses.
pub(super) fn usable(records: &impl Records, key: Key, version: Version) -> Result<Usable, Error> {
    if key.state != KeyState::Enabled {
        return Err(Error::of_key_state(key.state));
    }
    let suite = key.algorithm.material().and_then(|material| Suite::of_number(material.suite?));
    let suite = suite
        .ok_or_else(|| Error::UnsupportedForKey("the key's algorithm does not encrypt".into()))?;
    let Some(KeyVersion { state, .. }) = view::version(records, key.id, version)? else {
        return Err(Error::NotFound(format!("version {version} of the key {}", key.name)));
    };
    match state {
        VersionState::Enabled(wrapped) => Ok(Usable { key, version, suite, wrapped }),
        VersionState::Disabled(_) => {
            Err(Error::WrongState(format!("version {version} is disabled: enable it first")))
        }
        VersionState::DestructionScheduled { .. } => {
            let why = "is scheduled: cancel it, then enable the version";
            Err(Error::WrongState(format!("the destruction of version {version} {why}")))
        }
        VersionState::Destroyed { .. } => {
            Err(Error::WrongState(format!("version {version} is destroyed, which is final")))
        }
    }
}

/// A permit to use keys, spent: whoever has it may have them unwrapped.
pub(super) struct Uses<'a>(&'a Keys);

impl Keys {
    pub(super) fn uses(&self, permit: Permit<UseKeys>) -> Uses<'_> {
        permit.spend();
        Uses(self)
    }
}

impl Uses<'_> {
    /// From the cache, or by the slot.
    pub(super) async fn unwrapped(&self, usable: &Usable) -> Result<Arc<SecretBytes>, Error> {
        let Self(Keys { lane, unwrapper, cache }) = self;
        // Also when the bytes are cached: a caretaker does not use keys.
        unwrapper.check()?;
        if let Some(key) = cache.get(usable.key.id, usable.version) {
            return Ok(key);
        }
        let turn = cache.turn();
        let bound = Bound::of(lane.lineage(), &usable.key, usable.version);
        let mut key = unwrapper.unwrap(&bound, &usable.wrapped).await;
        if let Err(Error::HsmUnavailable) = key
            && let Some(wrapped) = self.rewrapped(usable)?
        {
            key = unwrapper.unwrap(&bound, &wrapped).await;
        }
        match usable.key.traits.protection {
            Protection::Software if self.is_still(usable) => {
                Ok(cache.keep(turn, (usable.key.id, usable.version), key?))
            }
            Protection::Software | Protection::Hsm => Ok(Arc::new(key?)),
        }
    }

    /// The view is older than the turn of the cache, so a revocation between the two ended no turn.
    fn is_still(&self, Usable { key, version, .. }: &Usable) -> bool {
        self.0.lane.replica().read(|view| {
            let now = view::key(view, &key.namespace, &key.name).ok().flatten();
            now.is_some_and(|key| usable(view, key, *version).is_ok())
        })
    }

    /// The same bytes under another KEK, if they were re-wrapped since they were read: the KEK of then
    /// may be destroyed already.
    fn rewrapped(&self, usable: &Usable) -> Result<Option<Wrapped>, Error> {
        let (key, version) = (usable.key.id, usable.version);
        let held = self.0.lane.replica().read(|view| view::version(view, key, version))?;
        let wrapped = held.and_then(|held| held.state.wrapped().cloned());
        Ok(wrapped.filter(|wrapped| wrapped.epoch != usable.wrapped.epoch))
    }
}
