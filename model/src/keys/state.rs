//! Keys and their versions.

use std::collections::BTreeMap;

use model_types::{
    Algorithm, Epoch, Export, Family, KeyDerivation, KeyId, KeyName, Label, Namespace, Origin,
    Protection, Purpose, Revision, Scheme, Span, State, Time, Version,
};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::attributes::KMIP_FORMAT;
use super::lifecycle::{ImportMetadata, KeyExtensions, KeyLifecycle, LIFECYCLE_FORMAT, Phase};
use super::transit::{TRANSIT_FORMAT, TransitProperties};
use crate::Reject;

/// The first state format with derived keys.
const DERIVATION_FORMAT: u16 = 5;

/// Key material wrapped under the KEK of one epoch. The `crypto` crate defines the format; this
/// crate cannot unwrap it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct WrappedMaterial {
    pub epoch: Epoch,
    #[serde(deserialize_with = "serde_bytes::deserialize")]
    pub blob: Vec<u8>,
}

/// The state of a key or key version. Variant indexes are stored, so add new variants at the end.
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
    /// Returns the key's lifecycle state without any attached timestamp. Use the result to look up
    /// which operations the state allows.
    pub const fn kind(self) -> State {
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

/// The immutable properties of a key.
///
/// They are stored as one byte: bit 0 for exportable (the only flag before state format 3), bit 1
/// for [`Protection::Hsm`], bit 2 for plaintext export, bit 3 for [`Origin::External`], bit 4
/// for a KMIP object, bit 5 for a derived key, and bit 6 for a convergent one. Bit 7 is reserved: the
/// AAD of a wrapped key uses it for a version that came from Vault. Bit 2 without bit 0 marks
/// [`KeyTraits::LINKED`], so a linked version has an AAD that no private key can have.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct KeyTraits {
    pub export: Export,
    pub protection: Protection,
    pub origin: Origin,
    /// Whether a KMIP client created or registered the key. Such a key has only one version.
    pub is_kmip_object: bool,
    pub derivation: KeyDerivation,
}

impl KeyTraits {
    /// The properties of every linked key.
    pub const LINKED: Self = Self {
        export: Export::None,
        protection: Protection::Hsm,
        origin: Origin::Linked,
        is_kmip_object: false,
        derivation: KeyDerivation::None,
    };
    const LINKED_BITS: u8 = 0b110;

    /// Packs the key's immutable properties into one byte of flags. The byte is stored with the
    /// key, and is authenticated when the key material is wrapped.
    pub fn to_bits(self) -> u8 {
        if self.is_linked() {
            return Self::LINKED_BITS;
        }
        u8::from(self.is_exportable())
            | (u8::from(self.protection == Protection::Hsm) << 1)
            | (u8::from(self.export == Export::Plaintext) << 2)
            | (u8::from(self.is_imported()) << 3)
            | (u8::from(self.is_kmip_object) << 4)
            | (u8::from(self.is_derived()) << 5)
            | (u8::from(self.derivation == KeyDerivation::Convergent) << 6)
    }

    pub(super) fn from_bits(number: u8) -> Option<Self> {
        if number == Self::LINKED_BITS {
            return Some(Self::LINKED);
        }
        let export = match number & 0b101 {
            0 => Export::None,
            1 => Export::Sealed,
            _ => Export::Plaintext,
        };
        let protection = if number & 2 == 0 { Protection::Software } else { Protection::Hsm };
        let origin = if number & 8 == 0 { Origin::Generated } else { Origin::External };
        let is_kmip_object = number & 16 != 0;
        let derivation = match number & 0b110_0000 {
            _ if is_kmip_object => KeyDerivation::None,
            0 => KeyDerivation::None,
            0b010_0000 => KeyDerivation::Context,
            _ => KeyDerivation::Convergent,
        };
        Some(Self { export, protection, origin, is_kmip_object, derivation })
            .filter(|traits| traits.to_bits() == number)
    }

    pub(crate) fn since_format(self) -> u16 {
        if self.is_linked() {
            crate::FORMAT_7
        } else if self.is_kmip_object {
            KMIP_FORMAT
        } else if self.is_derived() {
            DERIVATION_FORMAT
        } else if self.to_bits() > 3 {
            LIFECYCLE_FORMAT
        } else if self.protection == Protection::Hsm {
            3
        } else {
            1
        }
    }

    pub fn is_exportable(self) -> bool {
        self.export != Export::None
    }

    /// Whether every operation needs a context.
    pub fn is_derived(self) -> bool {
        self.derivation != KeyDerivation::None
    }

    pub fn is_imported(self) -> bool {
        self.origin == Origin::External
    }

    /// Whether the private key stays in a signing token.
    pub fn is_linked(self) -> bool {
        self.origin == Origin::Linked
    }
}

impl Serialize for KeyTraits {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(self.to_bits())
    }
}

impl<'de> Deserialize<'de> for KeyTraits {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u8::deserialize(deserializer)?;
        Self::from_bits(number).ok_or_else(|| D::Error::custom("unknown traits of a key"))
    }
}

/// A key's automatic rotation schedule.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Rotation {
    pub period: Span,
    pub next_at: Time,
}

/// A key's metadata. The key material is in its [`KeyVersion`] records.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Key {
    pub id: KeyId,
    pub namespace: Namespace,
    pub name: KeyName,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub state: KeyState,
    /// The version that encrypts or signs new data by default.
    pub primary: Version,
    pub created_at: Time,
    pub updated_at: Time,
    pub description: String,
    pub labels: BTreeMap<Label, Label>,
    pub rotation: Option<Rotation>,
    pub deletion_protection: bool,
    pub traits: KeyTraits,
    pub revision: Revision,
    pub lifecycle: KeyLifecycle,
}

impl Key {
    /// Returns the key's newest version, which need not be the primary one.
    pub fn latest(&self) -> Version {
        self.lifecycle.latest.unwrap_or(self.primary)
    }

    /// Returns the oldest version that may decrypt or verify.
    pub fn decrypt_from(&self) -> Version {
        self.lifecycle.decrypt_from.unwrap_or(Version::FIRST)
    }

    /// Returns the oldest version that may encrypt or sign. It is never older than the oldest
    /// version that may decrypt.
    pub fn protect_from(&self) -> Version {
        self.lifecycle.protect_from.unwrap_or(Version::FIRST).max(self.decrypt_from())
    }

    /// Returns when the key is next rotated automatically, or `None` if it cannot be rotated now.
    /// Such a key must stay out of the time-ordered rotation queue, where it would remain at the
    /// front and block other keys.
    pub fn rotates_at(&self) -> Option<Time> {
        let at = if self.lifecycle.needs_rotation {
            Some(Time(0))
        } else {
            self.rotation.map(|it| it.next_at)
        };
        at.filter(|_| self.state == KeyState::Enabled && self.may_generate_versions())
    }

    /// Whether the key's public keys are published in its namespace's JWKS.
    pub fn is_published(&self) -> bool {
        self.algorithm.has_public_key()
            && !self.traits.is_derived()
            && self.state.destroyed_at().is_none()
            && self.has_label("jwks", "true")
    }

    /// Returns the JWT signature scheme that an RSA key's `jwt-alg` label selects.
    pub fn jws_scheme(&self) -> Option<Scheme> {
        let (_, name) = self.labels.iter().find(|label| label.0.as_str() == Scheme::JWT_LABEL)?;
        Scheme::from_rsa_jws(name.as_str()).filter(|_| self.algorithm.family() == Family::Rsa)
    }

    pub fn has_label(&self, name: &str, value: &str) -> bool {
        self.labels.iter().any(|label| (label.0.as_str(), label.1.as_str()) == (name, value))
    }

    /// Whether the key can still encrypt or sign new data, now or after being enabled or activated.
    pub fn may_protect_again(&self) -> bool {
        self.state.kind().allows(model_types::Operation::Maintain)
            && matches!(self.lifecycle.phase, Phase::PreActive | Phase::Active)
    }

    /// Whether an automatic rotation would break the key's users, because they hold the same
    /// material elsewhere or rely on deterministic output.
    ///
    /// The state machine calls this, so changing the rule would make old Raft logs replay
    /// differently. The leader's own rule is [`Self::is_left_to_owner`].
    pub(crate) fn is_rotated_by_its_owner(&self) -> bool {
        !self.may_generate_versions() || self.is_deterministic() || self.purpose == Purpose::Derive
    }

    /// Whether equal input gives an equal ciphertext under one version.
    pub fn is_deterministic(&self) -> bool {
        self.algorithm.is_deterministic() || self.traits.derivation == KeyDerivation::Convergent
    }

    /// Whether external systems depend on a specific version of this key, because they pinned its
    /// public key or verify its MACs.
    pub fn has_relying_parties(&self) -> bool {
        self.algorithm.has_public_key() || self.purpose == Purpose::Mac
    }

    /// Whether AWS KMS has keys of this kind, so that its API can show and use this one.
    pub fn is_in_aws(&self) -> bool {
        let is_other = matches!(
            self.purpose,
            Purpose::Wrap
                | Purpose::Derive
                | Purpose::Raw
                | Purpose::Opaque
                | Purpose::PublicOnly
                | Purpose::CertificateAuthority
        );
        !is_other
            && !self.traits.is_derived()
            && !matches!(self.algorithm, Algorithm::X25519 | Algorithm::XWing)
    }

    /// The principal that created or registered this key through KMIP.
    pub fn kmip_owner(&self) -> Option<&crate::Principal> {
        self.lifecycle.owner.as_ref().filter(|_| self.traits.is_kmip_object)
    }

    /// The first state format that can store this key.
    pub(crate) fn since_format(&self) -> u16 {
        if self.lifecycle.extensions != KeyExtensions::default() {
            return crate::FORMAT_6.max(self.traits.since_format());
        }
        let is_plain = self.lifecycle.transit == TransitProperties::default();
        let transit = if is_plain { 1 } else { TRANSIT_FORMAT };
        self.traits.since_format().max(self.algorithm.material().since_format).max(transit)
    }

    /// Whether the leader skips this key when it rotates keys after a recovery or a lost HSM.
    pub fn is_left_to_owner(&self) -> bool {
        // Clients hold the bytes of these keys, or ciphertexts that do not name a version.
        let is_unversioned =
            self.traits.is_kmip_object || matches!(self.purpose, Purpose::Raw | Purpose::Opaque);
        // In Vault, every key can make HMACs, which programs store and search for.
        let may_have_hmacs =
            self.lifecycle.transit.migration.is_some() || self.lifecycle.extensions.has_made_hmacs;
        is_unversioned
            || may_have_hmacs
            || self.is_rotated_by_its_owner()
            || self.has_relying_parties()
    }
}

/// One version of a key, with its wrapped material.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyVersion {
    pub version: Version,
    pub created_at: Time,
    pub state: KeyState,
    /// The wrapped key material. `None` if the version is destroyed or waiting for an import.
    pub wrapped: Option<WrappedMaterial>,
    pub revision: Revision,
    pub phase: Phase,
    pub imported: Option<ImportMetadata>,
    /// The revision that added the material, while `backup_before_use` forbids its use.
    pub awaits_backup: Option<Revision>,
}

impl KeyVersion {
    /// Creates an enabled version or, if `wrapped` is `None`, a version that is waiting for an
    /// import.
    pub fn new(
        version: Version,
        wrapped: Option<WrappedMaterial>,
        at: Time,
        revision: Revision,
    ) -> Self {
        let state = if wrapped.is_some() { KeyState::Enabled } else { KeyState::PendingImport };
        let (phase, imported) = Default::default();
        Self {
            version,
            created_at: at,
            state,
            wrapped,
            revision,
            phase,
            imported,
            awaits_backup: None,
        }
    }

    /// Fails while the material must not be used, or leave the cluster even as a public key.
    pub fn check_backed_up(&self) -> Result<(), Reject> {
        if self.awaits_backup.is_some() { Err(Reject::NotBackedUp) } else { Ok(()) }
    }

    /// Returns when the version's imported material expires and is deleted.
    pub fn material_expires_at(&self) -> Option<Time> {
        self.imported.and_then(|imported| imported.expires_at).filter(|_| self.wrapped.is_some())
    }

    /// Returns this key version without its wrapped material, for use as a command's result.
    /// Results are stored to answer retries, and must not retain material after it is destroyed or
    /// its KEK is retired.
    #[must_use]
    pub fn without_material(mut self) -> Self {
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
    fn traits_encoding_extends_legacy_exportable_flag() {
        for (export, exportable) in [(Export::None, false), (Export::Sealed, true)] {
            assert_eq!(encode(&KeyTraits { export, ..KeyTraits::default() }), encode(&exportable));
        }
        let read: Vec<_> =
            (0..=255_u8).filter(|it| decode::<KeyTraits>(&encode(it)).is_ok()).collect();
        let released = [0, 1, 2, 3, 5, 7, 8, 9, 10, 11, 13, 15];
        let kmip_objects = released.map(|bits| bits + 16);
        let derived = [released.map(|bits| bits + 32), released.map(|bits| bits + 96)].concat();
        let mut expected = [&released[..], &kmip_objects, &derived, &[6]].concat();
        expected.sort_unstable();
        assert_eq!(read, expected);
        assert_eq!(decode::<KeyTraits>(&encode(&6_u8)).unwrap(), KeyTraits::LINKED);
    }
}
