//! The cache of decrypted KEKs, for devices without AES-GCM.
//!
//! Device calls run without the lock, because they may hang. A KEK that was read from the device
//! is therefore cached only if no KEK was evicted in the meantime.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use crate::fault::Fault;
use crate::kek::memory_kek::MemoryKek;
use crate::keys::KekId;
use crate::lock::lock;

#[derive(Default)]
pub(super) struct KekCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    keks: HashMap<KekId, Arc<MemoryKek>>,
    evictions: u64,
}

impl KekCache {
    pub(super) fn get(&self, kek: KekId) -> Option<Arc<MemoryKek>> {
        lock(&self.0).keks.get(&kek).cloned()
    }

    /// Returns the KEK that `from_device` provides, and caches it unless it may have been destroyed
    /// during that call.
    pub(super) fn load(
        &self,
        kek: KekId,
        from_device: impl FnOnce() -> Result<MemoryKek, Fault>,
    ) -> Result<Arc<MemoryKek>, Fault> {
        let evictions = lock(&self.0).evictions;
        let decrypted = Arc::new(from_device()?);
        let mut entries = lock(&self.0);
        if entries.evictions == evictions {
            entries.keks.insert(kek, Arc::clone(&decrypted));
        }
        Ok(decrypted)
    }

    /// Destroys a KEK with `in_device`, and evicts it even if that fails. The eviction comes last,
    /// because a concurrent load can find the KEK until the device has destroyed it.
    pub(super) fn destroy(
        &self,
        kek: KekId,
        in_device: impl FnOnce() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let destroyed = in_device();
        let mut entries = lock(&self.0);
        entries.evictions += 1;
        entries.keks.remove(&kek);
        destroyed
    }

    pub(super) fn clear(&self) {
        let mut entries = lock(&self.0);
        entries.evictions += 1;
        entries.keks.clear();
    }
}

#[cfg(test)]
mod tests {
    use crypto::SecretBytes;

    use super::*;

    const KEK: KekId = KekId([1; 16]);

    fn decrypt() -> Result<MemoryKek, Fault> {
        Ok(MemoryKek::new(&SecretBytes::random(32).unwrap())?)
    }

    #[test]
    fn a_kek_that_is_evicted_during_its_load_is_not_cached() {
        let cache = KekCache::default();
        let destroy = |cache: &KekCache| cache.destroy(KEK, || Ok(())).unwrap();
        for evict in [destroy, KekCache::clear] {
            cache.load(KEK, || decrypt().inspect(|_| evict(&cache))).unwrap();
            assert!(cache.get(KEK).is_none());
            cache.load(KEK, decrypt).unwrap();
            assert!(cache.get(KEK).is_some(), "a later load must be cached");
        }
    }

    #[test]
    fn a_kek_that_is_loaded_during_its_destruction_is_evicted() {
        let cache = KekCache::default();
        cache.destroy(KEK, || cache.load(KEK, decrypt).map(drop)).unwrap();
        assert!(cache.get(KEK).is_none());
    }

    #[test]
    fn a_kek_is_evicted_even_if_the_device_fails() {
        let cache = KekCache::default();
        cache.load(KEK, decrypt).unwrap();
        cache.destroy(KEK, || Err(Fault::Device("unplugged".to_owned()))).unwrap_err();
        assert!(cache.get(KEK).is_none());
    }
}
