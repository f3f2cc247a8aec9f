//! Gets the plaintext material of a key version from the cache, or unwraps it in the HSM.

use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model::{KeyVersion, WrappedMaterial, view};
use model_types::{KeyId, Protection, Purpose, Version};
use pipeline::{Error, Permit, UnwrapsKeys};
use tokio::time::Instant;
use wrapping::KeyBinding;

use super::select_versions::UsableVersion;
use crate::keys::KeyService;

/// Unwraps keys for one request. Creating it consumes a `Permit`, which proves that the request was
/// authorized. Each key version is unwrapped only once, however many batch items use it.
pub(crate) struct KeyAccess<'a> {
    keys: &'a KeyService,
    deadline: Instant,
    unwrapped_keys: BTreeMap<(KeyId, Version), Result<Arc<Key>, Error>>,
}

impl KeyService {
    pub(crate) fn key_access<V: UnwrapsKeys>(
        &self,
        permit: Permit<V>,
        deadline: Instant,
    ) -> KeyAccess<'_> {
        permit.spend();
        KeyAccess { keys: self, deadline, unwrapped_keys: BTreeMap::new() }
    }

    /// Unwraps a CA's key without a permit. Use it only for a result that a commit releases.
    pub async fn ca_material(
        &self,
        key: Arc<model::Key>,
        stored: KeyVersion,
        deadline: Instant,
    ) -> Result<Arc<Key>, Error> {
        if key.purpose != Purpose::CertificateAuthority {
            return Err(Error::Internal("the key does not belong to a CA".into()));
        }
        let usable = &UsableVersion::new(key, stored)?;
        KeyAccess { keys: self, deadline, unwrapped_keys: BTreeMap::new() }.material(usable).await
    }
}

impl KeyAccess<'_> {
    /// Fails after the request's deadline, so that a long batch stops using the HSM and the CPU.
    fn check_deadline(&self) -> Result<(), Error> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(Error::HsmUnavailable) }
    }

    pub(crate) async fn material(&mut self, usable: &UsableVersion) -> Result<Arc<Key>, Error> {
        // Yield before every asymmetric operation. Otherwise a batch could block the thread for
        // seconds.
        let is_costly = usable.key.algorithm.has_public_key();
        if is_costly {
            tokio::task::yield_now().await;
        }
        if let Some(cached) = self.unwrapped_keys.get(&usable.id()) {
            if is_costly {
                self.check_deadline()?;
            }
            return cached.clone();
        }
        let key = self.cached_or_unwrapped(usable).await;
        self.unwrapped_keys.insert(usable.id(), key.clone());
        key
    }

    async fn cached_or_unwrapped(&mut self, usable: &UsableVersion) -> Result<Arc<Key>, Error> {
        let KeyService { unwrapper, cache, .. } = self.keys;
        // Check the HSM's health even if the key is cached: a leader without a working HSM must not
        // use any key.
        unwrapper.check()?;
        if let Some(key) = cache.get(usable.key.id, usable.version) {
            return Ok(key);
        }
        let generation = cache.generation();
        let algorithm = usable.key.algorithm;
        let stored = Box::pin(self.unwrap_in_hsm(usable)).await?;
        let key = if usable.is_migrated() {
            Key::from_migrated(algorithm, &stored)
                .map_err(|_| Error::Internal("a migrated key is damaged".into()))?
        } else {
            Key::new(algorithm, stored)
        };
        match usable.key.traits.protection {
            Protection::Software if self.is_unchanged(usable) => {
                Ok(cache.insert(generation, usable.id(), key))
            }
            Protection::Software | Protection::Hsm => Ok(Arc::new(key)),
        }
    }

    pub(crate) async fn unwrap_in_hsm(
        &mut self,
        usable: &UsableVersion,
    ) -> Result<SecretBytes, Error> {
        let KeyService { local, unwrapper, .. } = self.keys;
        self.check_deadline()?;
        let binding = KeyBinding::for_version(local.lineage(), &usable.key, usable.version);
        let key = unwrapper.unwrap(&binding, usable.wrapped()).await;
        if let Err(Error::HsmUnavailable) = key
            && let Some(wrapped) = self.rewrapped(usable)?
        {
            return unwrapper.unwrap(&binding, &wrapped).await;
        }
        key
    }

    /// Whether the key and its versions are unmodified since the request was authorized, so that
    /// its material may be cached. The cache itself only detects revocations that happen during the
    /// unwrap, and would miss one between authorization and the start of the unwrap.
    fn is_unchanged(&self, UsableVersion { key, .. }: &UsableVersion) -> bool {
        let now = self.keys.local.read(|view| view::key(view, &key.namespace, &key.name));
        now.ok().flatten().is_some_and(|now| now.revision == key.revision)
    }

    /// Returns the key version's new wrapped form if it was rewrapped since it was read. The old
    /// KEK may already be destroyed.
    fn rewrapped(&self, usable: &UsableVersion) -> Result<Option<WrappedMaterial>, Error> {
        let (key, version) = usable.id();
        let stored = self.keys.local.read(|view| view::version(view, key, version))?;
        let wrapped = stored.and_then(|stored| stored.wrapped);
        Ok(wrapped.filter(|wrapped| wrapped.epoch != usable.wrapped().epoch))
    }
}
