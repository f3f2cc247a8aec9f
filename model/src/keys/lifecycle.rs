//! The key attributes that state format 4 added: dates, usage limits and the lifecycle phase.

use model_types::{KeyId, Revision, Span, State, Time, Version};
use serde::{Deserialize, Serialize};

use super::names::NameStatus;
use super::transit::TransitProperties;
use crate::machine::Principal;

/// The first version of the replicated state's format with the full key lifecycle and all
/// algorithms.
pub const LIFECYCLE_FORMAT: u16 = 4;

/// The first version of the replicated state's format in which a key version can be added without
/// becoming primary.
pub const STAGING_FORMAT: u16 = 5;

/// A key's lifecycle attributes, such as its dates and usage limits. Keys created before these
/// attributes existed have the default value, which is omitted from the stored record.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyLifecycle {
    pub owner: Option<Principal>,
    /// The key's newest version. `None` if the key has had no new version since the cluster
    /// upgraded to [`LIFECYCLE_FORMAT`]; its primary version is then the newest.
    pub latest: Option<Version>,
    pub phase: Phase,
    /// Whether the primary version is waiting for its material to be imported.
    pub awaits_import: bool,
    pub activate_at: Option<Time>,
    pub deactivate_at: Option<Time>,
    pub expires_at: Option<Time>,
    pub decrypt_from: Option<Version>,
    pub protect_from: Option<Version>,
    pub jitter: Option<Span>,
    pub retirement: Retirement,
    pub limits: Limits,
    pub destruction_unused_for: Option<Span>,
    /// Whether the key must be rotated as soon as it is enabled, because its primary version has
    /// encrypted too many messages or has missed a bulk rotation.
    #[serde(rename = "is_worn")]
    pub needs_rotation: bool,
    pub rules: KeyRules,
    /// Stored after this struct, whose encoding is fixed by state format 4.
    #[serde(skip)]
    pub transit: TransitProperties,
    /// Serialized separately from this struct, like `transit`, so that older formats keep their bytes.
    #[serde(skip)]
    pub extensions: KeyExtensions,
}

/// The key attributes that state format 6 added.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyExtensions {
    pub name: NameStatus,
    /// The first version that was added in state format 6. Release 0.3 computed some signatures and
    /// HMACs differently from Vault, and the versions before this one keep doing so.
    pub follows_vault_from: Option<Version>,
    /// Whether the key has made an HMAC through Vault's API, although that is not its purpose.
    pub has_made_hmacs: bool,
    /// Whether another key had this key's name before it.
    pub took_released_name: bool,
    /// Whether the key has encrypted for AWS's external key store, with random 96-bit IVs.
    pub has_xks_ciphertexts: bool,
}

/// The access control state of a single key.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyRules {
    /// This revision changes whenever a Cedar policy attached to the key changes, or when a key
    /// attribute that policies can read, such as a label, changes.
    pub revision: Revision,
    pub has_policies: bool,
    pub is_policy_only: bool,
}

impl KeyRules {
    pub fn is_empty(self) -> bool {
        !self.has_policies && !self.is_policy_only
    }
}

/// The irreversible part of a key's lifecycle state, such as active, deactivated or compromised.
/// Disabling or suspending a key leaves its phase unchanged, and enabling it returns the key to the
/// state of that phase.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum Phase {
    PreActive,
    #[default]
    Active,
    Deactivated,
    Compromised(Box<Compromise>),
}

/// When and why a key or version was declared compromised.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Compromise {
    pub at: Time,
    pub occurred_at: Option<Time>,
    pub reason: String,
}

/// Tracks the automatic disabling of old key versions. Each is disabled once, in order, so a
/// re-enabled version stays enabled.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Retirement {
    pub after: Option<Span>,
    /// Old key versions are disabled automatically in ascending order. This is the highest version
    /// number handled so far.
    pub passed: u32,
    /// The delay after which old key versions are disabled automatically starts no earlier than
    /// this time. It is set when the primary version changes other than by a normal rotation.
    pub not_before: Time,
    pub next_at: Option<Time>,
}

/// The status of a staged key version, which is added first and made primary later.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Staging {
    Waiting,
    Promoted {
        at: Time,
    },
    /// The version became primary when it no longer had to wait for a backup.
    Released {
        at: Time,
        revision: Revision,
    },
}

/// Limits on how much a key may be used to protect new data, for example by encrypting or signing.
/// Usage is summed over all versions of the key.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Limits {
    pub uses: Option<u64>,
    pub bytes: Option<u64>,
}

/// Metadata of imported key material. It is kept after the material is deleted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ImportMetadata {
    /// An HMAC of the material, used to check that a re-import supplies the same material.
    pub fingerprint: [u8; 32],
    pub expires_at: Option<Time>,
}

/// One entry in a key's history of state changes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Transition {
    /// The version whose state changed, or `None` if the state of the whole key changed.
    pub version: Option<Version>,
    pub state: State,
    pub at: Time,
    pub by: Principal,
    pub revision: Revision,
}

/// One field of a merge patch.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum Edit<T> {
    #[default]
    Keep,
    Clear,
    Set(T),
}

impl<T: Copy> Edit<T> {
    pub fn value(self) -> Option<T> {
        if let Self::Set(value) = self { Some(value) } else { None }
    }

    pub fn is_keep(self) -> bool {
        matches!(self, Self::Keep)
    }

    pub(crate) fn apply_to(self, field: &mut Option<T>) {
        if !self.is_keep() {
            *field = self.value();
        }
    }
}

impl<T> From<Option<T>> for Edit<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Keep, Self::Set)
    }
}

/// A merge patch for the lifecycle attributes that callers can set on a key.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LifecyclePatch {
    pub activate_at: Edit<Time>,
    pub deactivate_at: Edit<Time>,
    pub expires_at: Edit<Time>,
    /// When the primary version's imported material expires.
    pub material_expires_at: Edit<Time>,
    pub decrypt_from: Edit<Version>,
    pub protect_from: Edit<Version>,
    pub jitter: Edit<Span>,
    pub retire_after: Edit<Span>,
    pub uses_max: Edit<u64>,
    pub bytes_max: Edit<u64>,
    pub destruction_unused_for: Edit<Span>,
    pub policy_only: Edit<bool>,
}

impl LifecyclePatch {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Phase {
    /// Takes over `other` if that allows less. An earlier compromise keeps its details.
    pub fn restrict(&mut self, other: &Self) {
        if matches!(other, Self::Deactivated | Self::Compromised(_)) && self.compromise().is_none()
        {
            self.clone_from(other);
        }
    }

    pub fn compromise(&self) -> Option<&Compromise> {
        if let Self::Compromised(compromise) = self { Some(compromise) } else { None }
    }
}

/// The progress of the one-time scan that flags keys with short random nonces for rotation if they
/// were in use before the cluster began to count encryptions.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum LegacyKeyScan {
    After(KeyId),
    Done,
}
