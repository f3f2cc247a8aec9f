//! `/v1/keys`: keys and their versions.

use std::collections::BTreeMap;

use model_types::{Algorithm, Export, Origin, Protection, Purpose, words};
use serde::{Deserialize, Serialize};

use crate::{
    Compromise, Limits, LimitsPatch, Patch, Span, Time, Transition, Usage, Word, distinct,
};

words! {
    /// The state of a key. Only an enabled key protects; a suspended, deactivated or compromised one still processes.
    KeyState {
        Enabled = "enabled",
        Disabled = "disabled",
        DestructionScheduled = "destruction_scheduled",
        Destroyed = "destroyed",
        PendingImport = "pending_import",
        PreActive = "pre_active",
        Suspended = "suspended",
        Deactivated = "deactivated",
        Compromised = "compromised",
        ..Unknown
    }
}

words! {
    /// The state of a version. A use needs both the key and the version to allow it.
    VersionState {
        Enabled = "enabled",
        Disabled = "disabled",
        DestructionScheduled = "destruction_scheduled",
        Destroyed = "destroyed",
        PendingImport = "pending_import",
        PreActive = "pre_active",
        Suspended = "suspended",
        Deactivated = "deactivated",
        Compromised = "compromised",
        ..Unknown
    }
}

/// A key, without its material.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Key {
    pub name: String,
    /// 32 hexadecimal digits. Every ciphertext names the id of its key.
    pub id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = Algorithm))]
    pub algorithm: Word<Algorithm>,
    #[cfg_attr(feature = "openapi", schema(value_type = Purpose))]
    pub purpose: Word<Purpose>,
    pub state: KeyState,
    /// The version that protects.
    pub primary_version: u32,
    pub created_at: Time,
    pub updated_at: Time,
    pub description: String,
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// Whether the destruction of the key is refused.
    pub deletion_protection: bool,
    /// When the scheduled destruction is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroy_at: Option<Time>,
    pub exportable: bool,
    /// Absent for `software`.
    #[serde(default = "software", skip_serializing_if = "is_software")]
    #[cfg_attr(feature = "openapi", schema(value_type = Protection))]
    pub protection: Word<Protection>,
    /// `exportable` is true unless this is `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Export>))]
    pub export: Option<Word<Export>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Origin>))]
    pub origin: Option<Word<Origin>>,
    /// The principal that created it. Absent for keys from before format 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The newest version.
    #[serde(default)]
    pub latest_version: u32,
    /// The oldest version that may process.
    #[serde(default)]
    pub decrypt_from: u32,
    /// The oldest version that may protect.
    #[serde(default)]
    pub protect_from: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activate_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deactivate_at: Option<Time>,
    /// Then the key is destroyed; with deletion protection it is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Of the primary version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub material_expires_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compromised: Option<Compromise>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// What was used within this time is destroyed only with `force`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_unused_for: Option<Span>,
    /// What is left of `limits`. It changes without a new revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits_left: Option<Limits>,
    /// It changes without a new revision.
    #[serde(default)]
    pub usage: Usage,
    /// The last 16, the oldest first.
    #[serde(default)]
    pub transitions: Vec<Transition>,
    /// Only where one destroyed key is read. It changes without a new revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remains: Option<crate::Remains>,
    /// Increases with every change. The `ETag` is derived from it.
    pub revision: u64,
    /// Only its own policies permit using and changing it. Roles still permit reading and revoking.
    #[serde(default)]
    pub policy_only: bool,
}

fn software() -> Word<Protection> {
    Protection::Software.into()
}

fn is_software(protection: &Word<Protection>) -> bool {
    *protection == Protection::Software
}

/// The automatic rotation of a key.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rotation {
    pub period: Span,
    pub next_at: Time,
    /// Each rotation comes earlier by a random time up to this, which is less than `period`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jitter: Option<Span>,
    /// A version is disabled this long after it was replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retire_after: Option<Span>,
}

/// An automatic rotation to set up. The first one is a period from now.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotationRequest {
    /// At least the setting `min_rotation_period`.
    pub period: Span,
    /// Each rotation comes earlier by a random time up to this, which is less than `period`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jitter: Option<Span>,
    /// A version is disabled this long after it was replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retire_after: Option<Span>,
    /// Follows from `period`. A request that sets it is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
}

/// A merge patch for the automatic rotation: an absent field keeps its value.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotationPatch {
    /// At least the setting `min_rotation_period`. `null` ends the rotation.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub period: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub jitter: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub retire_after: Patch<Span>,
    /// Follows from `period`. A request that sets it is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
}

/// A key to create.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateKey {
    pub name: String,
    /// `aes-256-gcm` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
    /// The default of the algorithm when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "distinct::optional"
    )]
    pub labels: Option<BTreeMap<String, String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<RotationRequest>,
    /// `true` means `export: sealed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exportable: Option<bool>,
    /// `software` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_protection: Option<bool>,
    /// `none` when absent. It can not be changed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub export: Option<Export>,
    /// `generated` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Until then the key is `pre_active`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activate_at: Option<Time>,
    /// From then on the key is `deactivated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deactivate_at: Option<Time>,
    /// Then the key is destroyed; with deletion protection it is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// What was used within this time is destroyed only with `force`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_unused_for: Option<Span>,
}

/// A merge patch (RFC 7396): an absent field keeps its value, `null` clears it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UpdateKey {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub description: Patch<String>,
    /// A label that is `null` is removed. Labels that are not named stay.
    #[serde(default, skip_serializing_if = "Patch::is_keep", deserialize_with = "distinct::patch")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<BTreeMap<String, Option<String>>>))]
    pub labels: Patch<BTreeMap<String, Option<String>>>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<RotationPatch>))]
    pub rotation: Patch<RotationPatch>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub deletion_protection: Patch<bool>,
    /// Only while the key is not activated. With `null` it waits for `activate`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Time>))]
    pub activate_at: Patch<Time>,
    /// Only while the key is not deactivated.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Time>))]
    pub deactivate_at: Patch<Time>,
    /// Only to a later time, or `null`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Time>))]
    pub expires_at: Patch<Time>,
    /// Of the primary version: only to a later time, or `null`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Time>))]
    pub material_expires_at: Patch<Time>,
    /// The oldest version that may process: at most the primary one.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub decrypt_from: Patch<u32>,
    /// The oldest version that may protect: at most the primary one.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub protect_from: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<LimitsPatch>))]
    pub limits: Patch<LimitsPatch>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub destruction_unused_for: Patch<Span>,
    /// From then on only its own policies permit using and changing it, this field too.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub policy_only: Patch<bool>,
}

/// When a key or a version is to be destroyed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ScheduleDestruction {
    /// How long the destruction can be cancelled: at least the setting `min_destruction_after`, which applies
    /// when it is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
    /// Also if it was used within `destruction_unused_for`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// A page of the keys.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Keys {
    pub keys: Vec<Key>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A version of a key. Versions are counted from 1.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Version {
    pub version: u32,
    pub state: VersionState,
    pub created_at: Time,
    /// When the scheduled destruction is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroy_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed_at: Option<Time>,
    /// Since when a lost HSM, together with a copy of the log, can open this version. In lists only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposed_at: Option<Time>,
    /// Then imported material is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub material_expires_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compromised: Option<Compromise>,
    #[serde(default)]
    pub usage: Usage,
    /// As in `usage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Time>,
}

/// A page of the versions of a key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Versions {
    pub versions: Vec<Version>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
