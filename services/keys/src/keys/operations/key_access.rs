//! Gets the plaintext material of a key version from the cache, or unwraps it in the HSM.

use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model::{KeyVersion, WrappedMaterial, view};
use model_types::{Algorithm, KeyId, Protection, Purpose, Version};
use pipeline::{Error, Permit, UnwrapsKeys};
use signing_tokens::{LinkedKey, SigningKey};
use tokio::time::Instant;
use wrapping::KeyBinding;

use super::select_versions::{UsableVersion, needs_material};
use crate::keys::KeyService;

/// How much `KeyAccess::work` is done between two checks of the deadline.
const WORK_BETWEEN_CHECKS: u32 = 1_024;

/// Unwraps keys for one request. Creating it consumes a `Permit`, which proves that the request was
/// authorized. Each key version is unwrapped only once, however many batch items use it.
pub(crate) struct KeyAccess<'a> {
    keys: &'a KeyService,
    deadline: Instant,
    unwrapped_keys: BTreeMap<(KeyId, Version), Result<Arc<Key>, Error>>,
    /// The operations since the deadline was last checked. An asymmetric one counts as 64.
    work: u32,
}

impl KeyService {
    pub(crate) fn key_access<V: UnwrapsKeys>(
        &self,
        permit: Permit<V>,
        deadline: Instant,
    ) -> KeyAccess<'_> {
        permit.spend();
        KeyAccess { keys: self, deadline, unwrapped_keys: BTreeMap::new(), work: 0 }
    }

    /// Returns a CA's key without a permit. Use it only for a result that a commit releases.
    pub async fn ca_signing_key(
        &self,
        key: Arc<model::Key>,
        stored: KeyVersion,
        deadline: Instant,
    ) -> Result<SigningKey, Error> {
        let (mut access, usable) = self.ca_access(key, stored, deadline)?;
        Ok(if usable.key.traits.is_linked() {
            SigningKey::Linked(access.linked_key(&usable).await?.into())
        } else {
            SigningKey::InMemory(access.material(&usable).await?)
        })
    }

    /// Returns the secret from which a CA derives its ACME bindings, without a permit.
    pub async fn ca_secret(
        &self,
        key: Arc<model::Key>,
        stored: KeyVersion,
        deadline: Instant,
    ) -> Result<Arc<Key>, Error> {
        let (mut access, usable) = self.ca_access(key, stored, deadline)?;
        access.unwrapped(&usable).await
    }

    fn ca_access(
        &self,
        key: Arc<model::Key>,
        stored: KeyVersion,
        deadline: Instant,
    ) -> Result<(KeyAccess<'_>, UsableVersion), Error> {
        if key.purpose != Purpose::CertificateAuthority {
            return Err(Error::Internal("the key does not belong to a CA".into()));
        }
        let access = KeyAccess { keys: self, deadline, unwrapped_keys: BTreeMap::new(), work: 0 };
        Ok((access, UsableVersion::new(key, stored)?))
    }
}

impl KeyAccess<'_> {
    /// Fails after the request's deadline, so that a long batch stops using the HSM.
    fn check_deadline(&self) -> Result<(), Error> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(Error::HsmUnavailable) }
    }

    pub(crate) async fn material(&mut self, usable: &UsableVersion) -> Result<Arc<Key>, Error> {
        if usable.key.traits.is_linked() {
            return Err(needs_material(&usable.key));
        }
        self.unwrapped(usable).await
    }

    /// Returns a linked version, after the HSM has authenticated its public key.
    pub(crate) async fn linked_key(&mut self, usable: &UsableVersion) -> Result<LinkedKey, Error> {
        self.unwrapped(usable).await?;
        let (key, version) = usable.id();
        let link = self.keys.local.read(|view| view::key_link(view, key, version))?;
        Ok(LinkedKey {
            tokens: self.keys.signing_tokens()?.clone(),
            namespace: usable.key.namespace.clone(),
            link: link.ok_or_else(|| Error::Internal("a linked version has no link".into()))?,
            public: usable.public()?,
            deadline: self.deadline,
        })
    }

    async fn unwrapped(&mut self, usable: &UsableVersion) -> Result<Arc<Key>, Error> {
        // A long batch must notice its deadline and a cancellation. Reading the clock for every
        // symmetric operation would be too slow.
        self.work += if usable.key.algorithm.has_public_key() { 64 } else { 1 };
        if self.work >= WORK_BETWEEN_CHECKS {
            self.work = 0;
            tokio::task::yield_now().await;
            if Instant::now() >= self.deadline {
                return Err(Error::deadline_passed());
            }
        }
        if let Some(cached) = self.unwrapped_keys.get(&usable.id()) {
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
        // The material of a linked version is not its private key.
        let is_linked = usable.key.traits.is_linked();
        let algorithm = if is_linked { Algorithm::HmacSha256 } else { usable.key.algorithm };
        let stored = Box::pin(self.unwrap_any(usable)).await?;
        let key = if usable.is_migrated() {
            Key::from_migrated(algorithm, &stored)
                .map_err(|_| Error::Internal("a migrated key is damaged".into()))?
        } else {
            Key::new(algorithm, stored)
        };
        let may_cache = is_linked || usable.key.traits.protection == Protection::Software;
        Ok(if may_cache && self.is_unchanged(usable) {
            cache.insert(generation, usable.id(), key)
        } else {
            Arc::new(key)
        })
    }

    pub(crate) async fn unwrap_in_hsm(
        &mut self,
        usable: &UsableVersion,
    ) -> Result<SecretBytes, Error> {
        if usable.key.traits.is_linked() {
            return Err(needs_material(&usable.key));
        }
        self.unwrap_any(usable).await
    }

    async fn unwrap_any(&mut self, usable: &UsableVersion) -> Result<SecretBytes, Error> {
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
