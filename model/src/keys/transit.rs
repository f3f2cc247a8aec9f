//! The properties that only keys from Vault's transit API, or from a Vault, can have.

use std::ops::RangeInclusive;

use model_types::{Algorithm, Family, Version};
use serde::{Deserialize, Serialize};

use super::state::Key;

/// The first state format with [`TransitProperties`].
pub const TRANSIT_FORMAT: u16 = 5;
/// NIST SP 800-38D's limit on messages with random 96-bit nonces, which Vault's format has.
const VAULT_MESSAGES_MAX: u64 = 1 << 32;
/// Half of what NIST SP 800-38D allows with random IVs. A restore resets the count to that of its backup.
const XKS_MESSAGES_MAX: u64 = 1 << 31;

/// The settings of a Vault transit key that have no native equivalent.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct TransitProperties {
    pub migration: Option<Migration>,
    /// Whether the cluster may generate new versions although the key was imported.
    pub allows_rotation: bool,
    /// Vault's `allow_plaintext_backup`. Only Vault's API checks it.
    pub allows_backup: bool,
    /// The oldest version that has not been trimmed.
    pub min_available: Option<Version>,
    /// The size of a new version of an HMAC key, if the caller chose it.
    pub mac_key_bytes: Option<u16>,
}

impl TransitProperties {
    /// Undoes the trimming of a version, so that Vault's API can allow its use again.
    pub(crate) fn make_available(&mut self, version: Version) {
        self.min_available =
            self.min_available.min(Some(version)).filter(|min| *min > Version::FIRST);
    }
}

/// The progress of a key's migration from Vault.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Migration {
    /// This version and all before it came from Vault, and use its formats.
    pub last_version: Version,
    /// Until this is set, only the migration adds versions, so that both systems number them alike.
    pub is_finished: bool,
    /// Whether the key had OpenBao's type `xchacha20-poly1305`.
    pub uses_xchacha: bool,
}

impl TransitProperties {
    /// The sizes that Vault allows for an HMAC key.
    pub const MAC_KEY_BYTES: RangeInclusive<u16> = 32..=512;

    /// Whether a key of this algorithm can have these properties.
    pub fn suits(self, algorithm: Algorithm) -> bool {
        self.mac_key_bytes.is_none_or(|bytes| {
            algorithm.family() == Family::Hmac && Self::MAC_KEY_BYTES.contains(&bytes)
        })
    }
}

impl Key {
    /// Returns the key's migration if `version` came from Vault.
    pub fn migration_of(&self, version: Version) -> Option<Migration> {
        self.lifecycle.transit.migration.filter(|it| version <= it.last_version)
    }

    /// Whether `version` gives Vault's results, and not those of release 0.3, where they differ.
    pub fn follows_vault(&self, version: Version) -> bool {
        self.lifecycle.extensions.follows_vault_from.is_some_and(|first| first <= version)
    }

    /// Whether `version` derives the keys of contexts as Vault does. For an imported signing key this
    /// gives the same public keys in both systems.
    pub fn derives_as_vault(&self, version: Version) -> bool {
        let is_imported_signer = self.algorithm == Algorithm::Ed25519 && self.traits.is_imported();
        self.migration_of(version).is_some() || (is_imported_signer && self.follows_vault(version))
    }

    /// Whether the key came from Vault, and its migration is not finished.
    pub fn is_migrating(&self) -> bool {
        self.lifecycle.transit.migration.is_some_and(|it| !it.is_finished)
    }

    /// Whether new versions of the key must be imported.
    pub fn needs_imports(&self) -> bool {
        self.traits.is_imported() && !self.lifecycle.transit.allows_rotation
    }

    /// Whether the cluster may generate a new version now.
    pub fn may_generate_versions(&self) -> bool {
        !self.needs_imports() && !self.is_migrating() && !self.traits.is_linked()
    }

    /// How many messages a version may encrypt, if it uses short random nonces.
    pub(crate) fn messages_max(&self, version: Version) -> Option<u64> {
        if self.lifecycle.extensions.has_xks_ciphertexts {
            return Some(XKS_MESSAGES_MAX);
        }
        let has_vault_nonces = self.algorithm.family() == Family::Aead
            && self.migration_of(version).is_some_and(|it| !it.uses_xchacha);
        if has_vault_nonces { Some(VAULT_MESSAGES_MAX) } else { self.algorithm.messages_max() }
    }
}
