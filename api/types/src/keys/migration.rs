//! The migration of a key from Vault's transit engine.

use model_types::{Algorithm, Export, KeyDerivation};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Span, Time};

/// A transit key's settings, and up to 100 of its consecutive versions. The first request creates
/// the key. Repeating a request is safe: it fails only if a version has other material.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate setting")]
pub struct MigrateKey {
    pub algorithm: Algorithm,
    /// Whether a `chacha20-poly1305` key has OpenBao's type `xchacha20-poly1305`.
    #[serde(default)]
    pub xchacha: bool,
    #[serde(default)]
    pub derivation: KeyDerivation,
    #[serde(default)]
    pub export: Export,
    #[serde(default)]
    pub deletion_protection: bool,
    /// Whether the cluster may generate versions after the migration.
    #[serde(default)]
    pub allow_rotation: bool,
    /// The rotation period, which applies once the migration is finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation_period: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decrypt_from: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protect_from: Option<u32>,
    /// The number of the first item of `versions`.
    pub first_version: u32,
    pub versions: Vec<MigratedVersion>,
    /// Ends the migration. From then on, the key's versions and settings no longer follow Vault.
    #[serde(default)]
    pub finish: bool,
}

/// One version of a transit key. Both fields are absent if the version was trimmed.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MigratedVersion {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Time>,
    /// The version's secrets, sealed to the backup recipient by `strongroom migrate vault`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
}

/// How far a key has been migrated from Vault.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyMigration {
    /// This version and all before it came from Vault, and use its formats.
    pub last_version: u32,
    /// Until the migration is finished, the key cannot be rotated.
    pub finished: bool,
}
