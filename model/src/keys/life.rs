//! What a key has besides what formats 1 to 3 knew: dates, limits, and how far its life has come.

use model_types::{KeyId, Revision, Span, State, Time, Version};
use serde::{Deserialize, Serialize};

use crate::machine::Principal;

/// The first format with all of this, and with every algorithm.
pub const LIFE_FORMAT: u16 = 4;

/// The first format in which a version can be staged.
pub const STAGING_FORMAT: u16 = 5;

/// The default is what a key of an older format means, and is not stored.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Life {
    pub owner: Option<Principal>,
    /// The newest version. `None` until one is made in [`LIFE_FORMAT`]: then it is the primary one.
    pub latest: Option<Version>,
    pub phase: Phase,
    /// The primary version has no material.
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
    /// The primary version has encrypted so many messages that it is replaced.
    pub is_worn: bool,
    pub rules: KeyRules,
}

/// The key as a scope.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyRules {
    /// Moves with all that policies know of the key, and with its own policies.
    pub revision: Revision,
    pub has_policies: bool,
    pub is_policy_only: bool,
}

impl KeyRules {
    pub fn are_none(self) -> bool {
        !self.has_policies && !self.is_policy_only
    }
}

/// It only goes forward. Disabling and suspending hide it for a while, and `enable` comes back to it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum Phase {
    PreActive,
    #[default]
    Active,
    Deactivated,
    Compromised(Box<Compromise>),
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Compromise {
    pub at: Time,
    pub occurred_at: Option<Time>,
    pub reason: String,
}

/// Replaced versions are disabled in their order, each once: one that is enabled again stays so.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Retirement {
    pub after: Option<Span>,
    /// So many versions, from the first on, are passed.
    pub passed: u32,
    /// When a version that was primary by choice was last replaced. None counts as replaced before.
    pub not_before: Time,
    pub next_at: Option<Time>,
}

/// The record of a version that was added before it became primary.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Staging {
    Waiting,
    Promoted { at: Time },
}

/// Of all that the versions of a key protect.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Limits {
    pub uses: Option<u64>,
    pub bytes: Option<u64>,
}

/// What stays of imported material when it is deleted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Imported {
    /// An HMAC of the material, which tells whether the same comes again.
    pub fingerprint: [u8; 32],
    pub expires_at: Option<Time>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Transition {
    /// `None` for the key itself.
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
    fn from(given: Option<T>) -> Self {
        given.map_or(Self::Keep, Self::Set)
    }
}

/// What callers may set of a [`Life`].
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LifePatch {
    pub activate_at: Edit<Time>,
    pub deactivate_at: Edit<Time>,
    pub expires_at: Edit<Time>,
    /// Of the primary version.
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

impl LifePatch {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Phase {
    pub fn compromise(&self) -> Option<&Compromise> {
        if let Self::Compromised(compromise) = self { Some(compromise) } else { None }
    }
}

/// The search for keys that encrypted while nothing was counted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Sweep {
    After(KeyId),
    Done,
}
