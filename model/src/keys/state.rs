//! Keys and their versions.

use std::collections::BTreeMap;

use model_types::{
    Algorithm, Epoch, Export, Family, KeyId, KeyName, Label, Namespace, Origin, Protection,
    Purpose, Revision, Scheme, Span, State, Time, Version,
};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::life::{Imported, Life, Phase};

/// Key bytes under the KEK of an epoch: `crypto::wrapped` says how; nothing here can open them.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Wrapped {
    pub epoch: Epoch,
    pub blob: Vec<u8>,
}

/// Of a key or of a version. The places of its variants are stored: new ones come last.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum KeyState {
    Enabled,
    Disabled,
    DestructionScheduled { at: Time },
    Destroyed { at: Time },
    PendingImport,
    PreActive,
    Suspended,
    Deactivated,
    Compromised,
}

impl KeyState {
    /// Its row in the table of the lifecycle.
    pub const fn word(self) -> State {
        match self {
            Self::Enabled => State::Enabled,
            Self::Disabled => State::Disabled,
            Self::DestructionScheduled { .. } => State::DestructionScheduled,
            Self::Destroyed { .. } => State::Destroyed,
            Self::PendingImport => State::PendingImport,
            Self::PreActive => State::PreActive,
            Self::Suspended => State::Suspended,
            Self::Deactivated => State::Deactivated,
            Self::Compromised => State::Compromised,
        }
    }

    pub const fn destroy_at(self) -> Option<Time> {
        if let Self::DestructionScheduled { at } = self { Some(at) } else { None }
    }

    pub const fn destroyed_at(self) -> Option<Time> {
        if let Self::Destroyed { at } = self { Some(at) } else { None }
    }
}

/// What a key was made to be, for good. One byte where it is stored: bit 0 for any export, which was a
/// byte of its own before format 3, bit 1 for [`Protection::Hsm`], bit 2 for an export in the clear, and
/// bit 3 for [`Origin::External`].
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Traits {
    pub export: Export,
    pub protection: Protection,
    pub origin: Origin,
}

impl Traits {
    /// As it is stored, and bound into wrapped blobs.
    pub fn number(self) -> u8 {
        u8::from(self.is_exportable())
            | (u8::from(self.protection == Protection::Hsm) << 1)
            | (u8::from(self.export == Export::Plaintext) << 2)
            | (u8::from(self.is_imported()) << 3)
    }

    pub(super) fn from_number(number: u8) -> Option<Self> {
        let export = match number & 0b101 {
            0 => Export::None,
            1 => Export::Sealed,
            _ => Export::Plaintext,
        };
        let protection = if number & 2 == 0 { Protection::Software } else { Protection::Hsm };
        let origin = if number & 8 == 0 { Origin::Generated } else { Origin::External };
        Some(Self { export, protection, origin }).filter(|traits| traits.number() == number)
    }

    pub fn is_exportable(self) -> bool {
        self.export != Export::None
    }

    pub fn is_imported(self) -> bool {
        self.origin == Origin::External
    }
}

impl Serialize for Traits {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(self.number())
    }
}

impl<'de> Deserialize<'de> for Traits {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u8::deserialize(deserializer)?;
        Self::from_number(number).ok_or_else(|| D::Error::custom("unknown traits of a key"))
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Rotation {
    pub period: Span,
    pub next_at: Time,
}

/// A key without its versions' bytes.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Key {
    pub id: KeyId,
    pub namespace: Namespace,
    pub name: KeyName,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub state: KeyState,
    /// The version that protects.
    pub primary: Version,
    pub created_at: Time,
    pub updated_at: Time,
    pub description: String,
    pub labels: BTreeMap<Label, Label>,
    pub rotation: Option<Rotation>,
    pub deletion_protection: bool,
    pub traits: Traits,
    pub revision: Revision,
    pub life: Life,
}

impl Key {
    pub fn latest(&self) -> Version {
        self.life.latest.unwrap_or(self.primary)
    }

    /// The oldest version that may process.
    pub fn decrypt_from(&self) -> Version {
        self.life.decrypt_from.unwrap_or(Version::FIRST)
    }

    /// The oldest version that may protect: none does what nobody could process.
    pub fn protect_from(&self) -> Version {
        self.life.protect_from.unwrap_or(Version::FIRST).max(self.decrypt_from())
    }

    /// When the cluster rotates it. Only an enabled key has such a time: one that can not be rotated would be
    /// found due for ever, ahead of those that can.
    pub fn rotates_at(&self) -> Option<Time> {
        let at = if self.life.is_worn { Some(Time(0)) } else { self.rotation.map(|it| it.next_at) };
        at.filter(|_| self.state == KeyState::Enabled && !self.traits.is_imported())
    }

    /// Whether its public keys are in the JWKS.
    pub fn is_published(&self) -> bool {
        self.algorithm.has_public_key()
            && self.state.destroyed_at().is_none()
            && self.has_label("jwks", "true")
    }

    /// The scheme that the label `jwt-alg` chooses for an RSA key.
    pub fn jws_scheme(&self) -> Option<Scheme> {
        let (_, name) = self.labels.iter().find(|label| label.0.as_str() == Scheme::JWT_LABEL)?;
        Scheme::from_rsa_jws(name.as_str()).filter(|_| self.algorithm.family() == Family::Rsa)
    }

    pub fn has_label(&self, name: &str, value: &str) -> bool {
        self.labels.iter().any(|label| (label.0.as_str(), label.1.as_str()) == (name, value))
    }

    /// Whether it may still protect, now or later.
    pub fn may_protect_again(&self) -> bool {
        self.state.word().allows(model_types::Operation::Maintain)
            && matches!(self.life.phase, Phase::PreActive | Phase::Active)
    }

    /// Whether a new version would break its callers: they hold the same material elsewhere, or look things
    /// up by what it always gave.
    ///
    /// `apply` depends on this, so it must never change. See [`Self::is_left_to_owner`].
    pub(crate) fn is_rotated_by_its_owner(&self) -> bool {
        self.traits.is_imported()
            || self.algorithm.is_deterministic()
            || self.purpose == Purpose::Derive
    }

    /// Whether others rely on a particular version: they pinned its public key, or they check its MACs.
    pub fn has_relying_parties(&self) -> bool {
        self.algorithm.has_public_key() || self.purpose == Purpose::Mac
    }

    /// Whether the leader skips this key when it rotates keys after a recovery or a lost HSM.
    pub fn is_left_to_owner(&self) -> bool {
        self.is_rotated_by_its_owner() || self.has_relying_parties()
    }
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyVersion {
    pub version: Version,
    pub created_at: Time,
    pub state: KeyState,
    /// `None` once it is destroyed, and while material has to be imported.
    pub wrapped: Option<Wrapped>,
    pub revision: Revision,
    pub phase: Phase,
    pub imported: Option<Imported>,
}

impl KeyVersion {
    /// An enabled one; without material, one that waits for it.
    pub fn new(version: Version, wrapped: Option<Wrapped>, at: Time, revision: Revision) -> Self {
        let state = if wrapped.is_some() { KeyState::Enabled } else { KeyState::PendingImport };
        let (phase, imported) = Default::default();
        Self { version, created_at: at, state, wrapped, revision, phase, imported }
    }

    /// When the material that it has is deleted.
    pub fn material_expires_at(&self) -> Option<Time> {
        self.imported.and_then(|imported| imported.expires_at).filter(|_| self.wrapped.is_some())
    }

    /// What a receipt may say of a version. Receipts are remembered, and a memory must not keep
    /// bytes that were destroyed, or are wrapped under an epoch that is gone.
    #[must_use]
    pub fn without_bytes(mut self) -> Self {
        if let Some(wrapped) = &mut self.wrapped {
            wrapped.blob.clear();
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trust::{decode, encode};

    #[test]
    fn traits_begin_as_the_byte_that_exportable_was() {
        for (export, exportable) in [(Export::None, false), (Export::Sealed, true)] {
            assert_eq!(encode(&Traits { export, ..Traits::default() }), encode(&exportable));
        }
        let read: Vec<_> =
            (0..=255_u8).filter(|it| decode::<Traits>(&encode(it)).is_ok()).collect();
        assert_eq!(read, [0, 1, 2, 3, 5, 7, 8, 9, 10, 11, 13, 15]);
    }
}
