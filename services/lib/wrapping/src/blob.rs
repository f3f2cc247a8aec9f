//! Wraps and unwraps key material in the HSM, binding each wrapped key to its identity and
//! attributes.

use crypto::key::PublicKey;
use crypto::wrapped::{KekRef, ParsedBlob, WrapContext, WrapSuite};
use crypto::{CryptographicFailure, GcmCiphertext, SecretBytes};
use hsm::{Slot, WrappedKey};
use model::{KekEpoch, Key, KeyTraits, WrappedMaterial};
use model_types::{Algorithm, Epoch, KeyId, Lineage, Purpose, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use crate::{hsm_error, internal};

/// The key attributes that are authenticated with wrapped material, so that it cannot be moved to
/// another key or version.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct KeyBinding {
    pub lineage: Lineage,
    pub key: KeyId,
    pub version: Version,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub traits: KeyTraits,
    /// Whether the version came from Vault, which changes how its material is parsed.
    pub is_migrated: bool,
}

impl KeyBinding {
    pub fn for_version(lineage: Lineage, key: &Key, version: Version) -> Self {
        Self {
            lineage,
            key: key.id,
            version,
            algorithm: key.algorithm,
            purpose: key.purpose,
            traits: key.traits,
            is_migrated: key.migration_of(version).is_some(),
        }
    }

    /// Encodes the key's identity and attributes as the numeric fields of the AAD with which it is
    /// wrapped. `length` is the size of the key material in bytes.
    pub fn aad_fields(&self, length: u16) -> WrapContext {
        WrapContext {
            lineage: self.lineage.0,
            key: self.key.0,
            version: self.version.0,
            purpose: self.purpose.number(),
            algorithm: self.algorithm.material().number,
            length,
            flags: self.traits.to_bits() | (u8::from(self.is_migrated) << 7),
        }
    }
}

/// The key-specific parts of a wrapped key's AAD: its attributes and its public key, if any.
pub(crate) struct AadParts<'a> {
    fields: WrapContext,
    public: &'a [u8],
}

impl<'a> AadParts<'a> {
    pub(crate) fn parse(
        binding: &KeyBinding,
        blob: &'a [u8],
    ) -> Result<(Self, WrappedKey), CryptographicFailure> {
        let (wrapped, length, public) = crypto::wrapped::split(blob)?;
        let parts = Self { fields: binding.aad_fields(length), public };
        let ParsedBlob { suite, kek, sealed } = crypto::wrapped::parse(wrapped, &parts.fields)?;
        let aad = parts.aad(suite, kek);
        Ok((parts, WrappedKey { kek: hsm::KekId(kek.id), sealed, aad }))
    }

    pub(crate) fn aad(&self, suite: WrapSuite, kek: KekRef) -> Vec<u8> {
        [&crypto::wrapped::aad(suite, kek, &self.fields), self.public].concat()
    }

    pub(crate) fn assemble(
        &self,
        suite: WrapSuite,
        kek: KekRef,
        sealed: &GcmCiphertext,
    ) -> Result<WrappedMaterial, Error> {
        let mut blob = crypto::wrapped::assemble(suite, kek, sealed).map_err(internal)?;
        blob.extend_from_slice(self.public);
        Ok(WrappedMaterial { epoch: Epoch(kek.epoch), blob })
    }
}

/// Generates a symmetric key from the HSM's random numbers and wraps it under the KEK of `epoch`.
pub(crate) async fn generate_wrapped(
    slot: &Slot,
    epoch: &KekEpoch,
    binding: &KeyBinding,
) -> Result<WrappedMaterial, Error> {
    let length = binding.algorithm.material().bytes;
    let aad_parts = AadParts { fields: binding.aad_fields(length), public: &[] };
    let kek = kek(epoch);
    let suite = slot.suite();
    let sealed =
        slot.generate_wrapped(hsm::KekId(kek.id), length.into(), aad_parts.aad(suite, kek)).await;
    aad_parts.assemble(suite, kek, &sealed.map_err(hsm_error)?)
}

/// Wraps key material in the HSM, under the KEK of `epoch`.
pub async fn wrap(
    slot: &Slot,
    epoch: &KekEpoch,
    binding: &KeyBinding,
    key: SecretBytes,
) -> Result<WrappedMaterial, Error> {
    wrap_with(slot, epoch, binding, key, &[]).await
}

pub(crate) async fn wrap_with(
    slot: &Slot,
    epoch: &KekEpoch,
    binding: &KeyBinding,
    key: SecretBytes,
    public: &[u8],
) -> Result<WrappedMaterial, Error> {
    let length =
        u16::try_from(key.len()).map_err(|_| Error::Internal("a key is too long".into()))?;
    let aad_parts = AadParts { fields: binding.aad_fields(length), public };
    let kek = kek(epoch);
    let suite = slot.suite();
    let sealed = slot.wrap(hsm::KekId(kek.id), key, aad_parts.aad(suite, kek)).await;
    aad_parts.assemble(suite, kek, &sealed.map_err(hsm_error)?)
}

/// Reads the plaintext public key that is appended to a wrapped private key, without using the HSM.
/// The result is not checked for tampering; that happens only when the private key is unwrapped.
pub fn public_key(algorithm: Algorithm, wrapped: &WrappedMaterial) -> Result<PublicKey, Error> {
    let (_, _, public) = crypto::wrapped::split(&wrapped.blob).map_err(damaged)?;
    Ok(PublicKey::new(algorithm, public.to_vec()))
}

/// The KEK id and epoch number, as stored in a wrapped key's header.
pub fn kek(epoch: &KekEpoch) -> KekRef {
    KekRef { id: epoch.kek.0, epoch: epoch.epoch.0 }
}

/// Unwraps a key in the HSM. Fails if it was wrapped for a different key, version or attributes.
pub async fn unwrap(
    slot: &Slot,
    binding: &KeyBinding,
    wrapped: &WrappedMaterial,
) -> Result<SecretBytes, Error> {
    let (_, WrappedKey { kek, sealed, aad }) =
        AadParts::parse(binding, &wrapped.blob).map_err(damaged)?;
    slot.unwrap(kek, sealed, aad).await.map_err(hsm_error)
}

fn damaged(_: CryptographicFailure) -> Error {
    Error::Internal("a wrapped key is damaged".into())
}
