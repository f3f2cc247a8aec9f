//! Gets the plaintext material of a key version from the cache, or unwraps it in the HSM.

use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model::{Wrapped, view};
use model_types::{KeyId, Protection, Version};
use pipeline::{Error, Permit, Unwraps};
use tokio::time::Instant;
use wrapping::Bound;

use super::select_versions::Usable;
use crate::keys::Keys;

/// Unwraps keys for one request, and can be created only by consuming a permit. Each key version is
/// unwrapped once for all items of the batch.
pub(crate) struct Uses<'a> {
    keys: &'a Keys,
    deadline: Instant,
    opened: BTreeMap<(KeyId, Version), Result<Arc<Key>, Error>>,
}

impl Keys {
    pub(crate) fn uses<V: Unwraps>(&self, permit: Permit<V>, deadline: Instant) -> Uses<'_> {
        permit.spend();
        Uses { keys: self, deadline, opened: BTreeMap::new() }
    }
}

impl Uses<'_> {
    /// Fails after the request's deadline, so that a long batch stops using the HSM and the CPU.
    fn check_time(&self) -> Result<(), Error> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(Error::HsmUnavailable) }
    }

    pub(crate) async fn unwrapped(&mut self, usable: &Usable) -> Result<Arc<Key>, Error> {
        // Yield before every asymmetric operation. Otherwise a batch could block the thread for
        // seconds.
        let is_costly = usable.key.algorithm.has_public_key();
        if is_costly {
            self.keys.operations.yield_before_slow_work().await;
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
        // Check even for cached keys: a leader without a working HSM must not use keys.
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

    pub(crate) async fn uncached(&mut self, usable: &Usable) -> Result<SecretBytes, Error> {
        let Keys { local, unwrapper, .. } = self.keys;
        self.check_time()?;
        let bound = Bound::of(local.lineage(), &usable.key, usable.version);
        let key = unwrapper.unwrap(&bound, &usable.wrapped).await;
        if let Err(Error::HsmUnavailable) = key
            && let Some(wrapped) = self.rewrapped(usable)?
        {
            return unwrapper.unwrap(&bound, &wrapped).await;
        }
        key
    }

    /// Whether the key is unchanged since the request was authorized. The cache generation was read
    /// later, so it would miss a revocation in between. Any change to a version also changes the
    /// key's revision.
    fn is_still(&self, Usable { key, .. }: &Usable) -> bool {
        let now = self.keys.local.read(|view| view::key(view, &key.namespace, &key.name));
        now.ok().flatten().is_some_and(|now| now.revision == key.revision)
    }

    /// Returns the key version's new wrapped form if it was rewrapped since it was read. The old
    /// KEK may already be destroyed.
    fn rewrapped(&self, usable: &Usable) -> Result<Option<Wrapped>, Error> {
        let (key, version) = usable.id();
        let held = self.keys.local.read(|view| view::version(view, key, version))?;
        let wrapped = held.and_then(|held| held.wrapped);
        Ok(wrapped.filter(|wrapped| wrapped.epoch != usable.wrapped.epoch))
    }
}
