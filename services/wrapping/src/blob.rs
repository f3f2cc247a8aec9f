//! Wraps and unwraps key material in the HSM, binding each wrapped key to its identity and
//! attributes.

use crypto::key::PublicKey;
use crypto::wrapped::{Kek, Place, Suite, Wrapped as Parsed};
use crypto::{CryptographicFailure, Sealed, SecretBytes};
use hsm::Slot;
use model::{KekEpoch, Key, Traits, Wrapped};
use model_types::{Algorithm, Epoch, KeyId, Lineage, Purpose, Version};
use pipeline::Error;

use crate::{internal, unserved};

/// The key attributes that are authenticated with wrapped material, so that it cannot be moved to
/// another key or version.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub lineage: Lineage,
    pub key: KeyId,
    pub version: Version,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub traits: Traits,
}

impl Bound {
    pub fn of(lineage: Lineage, key: &Key, version: Version) -> Self {
        Self {
            lineage,
            key: key.id,
            version,
            algorithm: key.algorithm,
            purpose: key.purpose,
            traits: key.traits,
        }
    }

    /// The numeric form of these attributes for the AAD, for key material of `length` bytes.
    pub fn place(&self, length: u16) -> Place {
        Place {
            lineage: self.lineage.0,
            key: self.key.0,
            version: self.version.0,
            purpose: self.purpose.number(),
            algorithm: self.algorithm.material().number,
            length,
            flags: self.traits.number(),
        }
    }
}

/// The key-specific parts of a wrapped key's AAD: its attributes and its public key, if any.
struct Tied<'a> {
    place: Place,
    public: &'a [u8],
}

impl<'a> Tied<'a> {
    fn of(bound: &Bound, blob: &'a [u8]) -> Result<(Self, Parsed), CryptographicFailure> {
        let (wrapped, length, public) = crypto::wrapped::split(blob)?;
        let place = bound.place(length);
        Ok((Self { place, public }, crypto::wrapped::parse(wrapped, &place)?))
    }

    fn aad(&self, suite: Suite, kek: Kek) -> Vec<u8> {
        [&crypto::wrapped::aad(suite, kek, &self.place), self.public].concat()
    }

    fn assemble(&self, suite: Suite, kek: Kek, sealed: &Sealed) -> Result<Wrapped, Error> {
        let mut blob = crypto::wrapped::assemble(suite, kek, sealed).map_err(internal)?;
        blob.extend_from_slice(self.public);
        Ok(Wrapped { epoch: Epoch(kek.epoch), blob })
    }
}

/// Generates a symmetric key from the HSM's random numbers and wraps it under the KEK of `epoch`.
pub(crate) async fn make(slot: &Slot, epoch: &KekEpoch, bound: &Bound) -> Result<Wrapped, Error> {
    let length = bound.algorithm.material().bytes;
    let (tied, kek, suite) =
        (Tied { place: bound.place(length), public: &[] }, kek(epoch), slot.suite());
    let sealed = slot.make_wrapped(hsm::KekId(kek.id), length.into(), tied.aad(suite, kek)).await;
    tied.assemble(suite, kek, &sealed.map_err(unserved)?)
}

/// Wraps key material in the HSM, under the KEK of `epoch`.
pub async fn wrap(
    slot: &Slot,
    epoch: &KekEpoch,
    bound: &Bound,
    key: SecretBytes,
) -> Result<Wrapped, Error> {
    wrap_with(slot, epoch, bound, key, &[]).await
}

pub(crate) async fn wrap_with(
    slot: &Slot,
    epoch: &KekEpoch,
    bound: &Bound,
    key: SecretBytes,
    public: &[u8],
) -> Result<Wrapped, Error> {
    let length =
        u16::try_from(key.len()).map_err(|_| Error::Internal("a key is too long".into()))?;
    let (tied, kek, suite) =
        (Tied { place: bound.place(length), public }, kek(epoch), slot.suite());
    let sealed = slot.wrap(hsm::KekId(kek.id), key, tied.aad(suite, kek)).await;
    tied.assemble(suite, kek, &sealed.map_err(unserved)?)
}

/// Rewraps keys from one KEK to another in the HSM. An entry is `None` if that wrapped key is
/// corrupt; an HSM failure fails the whole call.
pub async fn rewrap(
    slot: &Slot,
    (from, to): (Kek, Kek),
    keys: &[(Bound, Wrapped)],
) -> Result<Vec<Option<Wrapped>>, Error> {
    let suite = slot.suite();
    let (mut whole, mut blobs) = (Vec::with_capacity(keys.len()), Vec::new());
    for (bound, wrapped) in keys {
        let found = Tied::of(bound, &wrapped.blob).ok().filter(|(_, it)| it.kek.id == from.id);
        whole.push(found.map(|(tied, parsed)| {
            let (aad, aad_after) = (tied.aad(parsed.suite, parsed.kek), tied.aad(suite, to));
            blobs.push(hsm::Rewrap { aad, aad_after, sealed: parsed.sealed });
            tied
        }));
    }
    let moved = slot.rewrap(hsm::KekId(from.id), hsm::KekId(to.id), blobs).await;
    let mut moved = moved.map_err(unserved)?.into_iter();
    let assembled = |tied: Option<Tied<'_>>| {
        let tied = tied?;
        Some(tied.assemble(suite, to, &moved.next().flatten()?))
    };
    whole.into_iter().map(assembled).map(Option::transpose).collect()
}

/// Reads the public key stored after a wrapped private key, without the HSM. Only unwrapping the
/// private key authenticates it.
pub fn public_key(algorithm: Algorithm, wrapped: &Wrapped) -> Result<PublicKey, Error> {
    let (_, _, public) = crypto::wrapped::split(&wrapped.blob).map_err(damaged)?;
    Ok(PublicKey::new(algorithm, public.to_vec()))
}

/// The KEK id and epoch number, as stored in a wrapped key's header.
pub fn kek(epoch: &KekEpoch) -> Kek {
    Kek { id: epoch.kek.0, epoch: epoch.epoch.0 }
}

/// Unwraps a key in the HSM. Fails if it was wrapped for a different key, version or attributes.
pub async fn unwrap(slot: &Slot, bound: &Bound, wrapped: &Wrapped) -> Result<SecretBytes, Error> {
    let (tied, Parsed { suite, kek, sealed }) = Tied::of(bound, &wrapped.blob).map_err(damaged)?;
    slot.unwrap(hsm::KekId(kek.id), sealed, tied.aad(suite, kek)).await.map_err(unserved)
}

fn damaged(_: CryptographicFailure) -> Error {
    Error::Internal("a wrapped key is damaged".into())
}
