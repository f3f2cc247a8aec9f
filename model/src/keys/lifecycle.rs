//! The key attributes that state format 4 added: dates, usage limits and the lifecycle phase.

use model_types::{KeyId, Revision, Span, State, Time, Version};
use serde::{Deserialize, Serialize};

use crate::machine::Principal;

/// The first state format with the full key lifecycle and all algorithms.
pub const LIFECYCLE_FORMAT: u16 = 4;

/// The first state format in which a key version can be added without becoming primary.
pub const STAGING_FORMAT: u16 = 5;

/// A key's lifecycle attributes. The default value describes a legacy key and is not stored.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyLifecycle {
    pub owner: Option<Principal>,
    /// The newest version. `None` if no version was created since [`LIFECYCLE_FORMAT`], in which case
    /// the primary version is the newest.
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
    /// Whether the primary version has encrypted so many messages that the key must be rotated.
    pub is_worn: bool,
    pub rules: KeyRules,
}

/// The access control state of a single key.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyRules {
    /// Changes whenever the key's own policies change, or a key attribute that policies can read.
    pub revision: Revision,
    pub has_policies: bool,
    pub is_policy_only: bool,
}

impl KeyRules {
    pub fn is_empty(self) -> bool {
        !self.has_policies && !self.is_policy_only
    }
}

/// A key's lifecycle phase, which only advances. Disabling or suspending a key does not change its
/// phase, so enabling it restores the state for that phase.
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
    /// The highest version number that automatic retirement has processed.
    pub passed: u32,
    /// When the primary version last changed outside the normal rotation order. No version's
    /// retirement delay starts before this time.
    pub not_before: Time,
    pub next_at: Option<Time>,
}

/// The status of a staged key version, which is added first and made primary later.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Staging {
    Waiting,
    Promoted { at: Time },
}

/// Limits on protecting operations, such as encryption and signing, summed over all versions of a
/// key.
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
    pub fn compromise(&self) -> Option<&Compromise> {
        if let Self::Compromised(compromise) = self { Some(compromise) } else { None }
    }
}

/// The progress of the one-time scan for legacy keys, which were used before usage was counted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum LegacyKeyScan {
    After(KeyId),
    Done,
}
