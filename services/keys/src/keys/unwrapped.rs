//! From a version in the state to its bytes in memory, through the cache or the slot.

use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model::{Wrapped, view};
use model_types::{KeyId, Protection, Version};
use pipeline::{Error, Invocation, Permit, Unwraps};
use tokio::time::Instant;
use wrapping::Bound;

use super::Keys;
use super::find::Usable;

/// A permit to use keys, spent: whoever has it may have them unwrapped. Each is once for all its items.
pub(super) struct Uses<'a> {
    keys: &'a Keys,
    deadline: Instant,
    opened: BTreeMap<(KeyId, Version), Result<Arc<Key>, Error>>,
}

impl Keys {
    pub(super) fn uses<V: Unwraps>(&self, permit: Permit<V>, invocation: &Invocation) -> Uses<'_> {
        permit.spend();
        Uses { keys: self, deadline: invocation.deadline, opened: BTreeMap::new() }
    }
}

impl Uses<'_> {
    /// Each item may take the slot's time, or the processor's.
    fn check_time(&self) -> Result<(), Error> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(Error::HsmUnavailable) }
    }

    pub(super) async fn unwrapped(&mut self, usable: &Usable) -> Result<Arc<Key>, Error> {
        // Also for each item of a batch, which would keep other requests from the thread for seconds.
        let is_costly = usable.key.algorithm.has_public_key();
        if is_costly {
            self.keys.lane.give_way().await;
        }
        if let Some(known) = self.opened.get(&usable.id()) {
            if is_costly {
                self.check_time()?;
            }
            return known.clone();
        }
        let key = self.cached_or_unwrapped(usable).await;
        self.opened.insert(usable.id(), key.clone());
        key
    }

    async fn cached_or_unwrapped(&mut self, usable: &Usable) -> Result<Arc<Key>, Error> {
        let Keys { unwrapper, cache, .. } = self.keys;
        // Also when the bytes are cached: a caretaker does not use keys.
        unwrapper.check()?;
        if let Some(key) = cache.get(usable.key.id, usable.version) {
            return Ok(key);
        }
        let (turn, algorithm) = (cache.turn(), usable.key.algorithm);
        let key = self.uncached(usable).await;
        match usable.key.traits.protection {
            Protection::Software if self.is_still(usable) => {
                Ok(cache.keep(turn, usable.id(), algorithm, key?))
            }
            Protection::Software | Protection::Hsm => Ok(Arc::new(Key::new(algorithm, key?))),
        }
    }

    pub(super) async fn uncached(&mut self, usable: &Usable) -> Result<SecretBytes, Error> {
        let Keys { lane, unwrapper, .. } = self.keys;
        self.check_time()?;
        let bound = Bound::of(lane.lineage(), &usable.key, usable.version);
        let key = unwrapper.unwrap(&bound, &usable.wrapped).await;
        if let Err(Error::HsmUnavailable) = key
            && let Some(wrapped) = self.rewrapped(usable)?
        {
            return unwrapper.unwrap(&bound, &wrapped).await;
        }
        key
    }

    /// The view is older than the turn of the cache, so a revocation between the two ended no turn. Every
    /// change of a version moves the revision of its key.
    fn is_still(&self, Usable { key, .. }: &Usable) -> bool {
        let now = self.keys.lane.replica().read(|view| view::key(view, &key.namespace, &key.name));
        now.ok().flatten().is_some_and(|now| now.revision == key.revision)
    }

    /// The same bytes under another KEK, if they were re-wrapped since they were read: the KEK of then
    /// may be destroyed already.
    fn rewrapped(&self, usable: &Usable) -> Result<Option<Wrapped>, Error> {
        let (key, version) = usable.id();
        let held = self.keys.lane.replica().read(|view| view::version(view, key, version))?;
        let wrapped = held.and_then(|held| held.wrapped);
        Ok(wrapped.filter(|wrapped| wrapped.epoch != usable.wrapped.epoch))
    }
}
