//! This node's HSM slot, and whether it holds the KEKs that a leader needs.
//!
//! The cluster service's KEK reconciler checks the HSM and reports the result here, so requests do
//! not have to query it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crypto::SecretBytes;
use crypto::key::{Key, PublicKey};
use hsm::Slot;
use model::{KekEpoch, WrappedMaterial};
use model_types::Algorithm;
use opaque_arc::OpaqueArc;
use pipeline::Error;

use crate::generator::KeyGenerator;
use crate::{KeyBinding, SavedMaterial, blob, internal};

/// Wraps and unwraps keys in this node's HSM. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Unwrapper(OpaqueArc<Inner>);

#[derive(Debug)]
struct Inner {
    slot: Slot,
    holds_active: AtomicBool,
    holds_all: AtomicBool,
    generator: Arc<KeyGenerator>,
}

impl Unwrapper {
    pub fn new(slot: Slot) -> Self {
        let holds_active = AtomicBool::new(false);
        let holds_all = AtomicBool::new(false);
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let generator = KeyGenerator::new(processors);
        Self(OpaqueArc::new(Inner { slot, holds_active, holds_all, generator }))
    }

    pub fn slot(&self) -> &Slot {
        &self.0.slot
    }

    pub fn is_healthy(&self) -> bool {
        self.0.slot.health().borrow().is_healthy()
    }

    /// Records whether the HSM holds the active KEK, and whether it holds every KEK that is still
    /// in use.
    pub fn report_keks(&self, holds_active: bool, holds_all: bool) {
        self.0.holds_active.store(holds_active, Ordering::Relaxed);
        self.0.holds_all.store(holds_all, Ordering::Relaxed);
    }

    /// Whether this node's HSM is healthy and holds the active KEK.
    pub fn can_unwrap(&self) -> bool {
        self.0.holds_active.load(Ordering::Relaxed) && self.is_healthy()
    }

    /// Whether the HSM holds every KEK under which keys are still wrapped.
    pub fn holds_all(&self) -> bool {
        self.0.holds_all.load(Ordering::Relaxed)
    }

    /// Fails early if the HSM is unhealthy or lacks the active KEK.
    pub fn check(&self) -> Result<(), Error> {
        if self.can_unwrap() { Ok(()) } else { Err(Error::HsmUnavailable) }
    }

    /// Generates a key and wraps it under the KEK of `epoch`. Symmetric keys come from the HSM; key
    /// pairs are generated in memory.
    pub async fn generate_wrapped(
        &self,
        epoch: &KekEpoch,
        binding: &KeyBinding,
    ) -> Result<WrappedMaterial, Error> {
        self.check()?;
        if binding.algorithm.has_public_key() {
            return self.wrap(epoch, binding, self.generate(binding.algorithm).await?).await;
        }
        blob::generate_wrapped(&self.0.slot, epoch, binding).await
    }

    /// Generates an unwrapped key in memory, without blocking the async runtime for long.
    pub async fn generate(&self, algorithm: Algorithm) -> Result<Key, Error> {
        self.0.generator.generate(algorithm).await
    }

    /// Wraps a key under the KEK of `epoch`, and appends its public key if it has one.
    pub async fn wrap(
        &self,
        epoch: &KekEpoch,
        binding: &KeyBinding,
        key: Key,
    ) -> Result<WrappedMaterial, Error> {
        self.check()?;
        let public = binding.algorithm.has_public_key().then(|| key.public()).transpose();
        let public = public.map_err(internal)?;
        let public = public.as_ref().map_or(&[][..], PublicKey::raw);
        blob::wrap_with(&self.0.slot, epoch, binding, key.into_stored(), public).await
    }

    /// Wraps material from a backup exactly as it was wrapped before, whatever its kind.
    pub async fn wrap_saved(
        &self,
        epoch: &KekEpoch,
        binding: &KeyBinding,
        material: SavedMaterial,
    ) -> Result<WrappedMaterial, Error> {
        self.check()?;
        blob::wrap_with(&self.0.slot, epoch, binding, material.secret, &material.public).await
    }

    /// Wraps a public key that has no private key, so that it is stored like any other key.
    pub async fn wrap_public(
        &self,
        epoch: &KekEpoch,
        binding: &KeyBinding,
        key: &PublicKey,
    ) -> Result<WrappedMaterial, Error> {
        self.check()?;
        let material = SecretBytes::from_zeroizing(key.raw().to_vec().into());
        blob::wrap_with(&self.0.slot, epoch, binding, material, key.raw()).await
    }

    /// Wraps a random secret with the public key of a linked version. The secret authenticates the
    /// public key, and a CA derives its ACME bindings from it.
    pub async fn wrap_link(
        &self,
        epoch: &KekEpoch,
        binding: &KeyBinding,
        key: &PublicKey,
    ) -> Result<WrappedMaterial, Error> {
        self.check()?;
        let secret = SecretBytes::random(32).map_err(|error| internal(error.into()))?;
        blob::wrap_with(&self.0.slot, epoch, binding, secret, key.raw()).await
    }

    /// Unwraps a key in the HSM. Fails if it was wrapped for a different key, version or
    /// attributes.
    pub async fn unwrap(
        &self,
        binding: &KeyBinding,
        wrapped: &WrappedMaterial,
    ) -> Result<SecretBytes, Error> {
        blob::unwrap(&self.0.slot, binding, wrapped).await
    }
}
