//! Key material on its way in and out: wrap, import, export, and the backup of one key.

use model_types::{KeyFormat, Scheme};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, SecretBase64, Time, Word};

/// What to wrap: `key_material` of the caller, or a `key` of the cluster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Wrap {
    /// At most 8 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_material: Option<SecretBase64>,
    /// The name of a key. That is an export of its primary version, and needs the same rights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// `raw` when absent; for a `key` that has a public key, `pkcs8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// The default of the wrapping key when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
}

/// Wrapped key material.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Wrapped {
    pub wrapped: Bytes64,
    /// The name of the wrapping key.
    pub key: String,
    pub version: u32,
}

/// Key material to unwrap.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Unwrap {
    pub wrapped: Bytes64,
    /// What was wrapped. It is returned as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// When absent, the one that fits the key and the length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// When absent, every version that may process is tried, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// Key material that was unwrapped or exported.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyMaterial {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_material: Option<SecretBase64>,
    /// In place of the secret, when the request named a recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// The key or the version is compromised: do not trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A version to export.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExportRequest {
    /// A raw public key of X25519, ML-KEM or X-Wing. It may be absent only where the key's `export` is `plaintext`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// The primary version when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// When absent, `pkcs8` for a key that has a public key, else `raw`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// How key material will be sent.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportParametersRequest {
    /// `hpke-x25519` (when absent), `rsa-oaep-sha256` or `rsa-aes-kwp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
}

/// A public key to seal key material to. It is good for one import into one key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportParameters {
    pub import_id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = Scheme))]
    pub scheme: Word<Scheme>,
    /// Raw X25519, or the `SubjectPublicKeyInfo` of RSA in DER.
    pub public_key: Bytes64,
    /// The `info` of HPKE.
    pub info: Bytes64,
    pub expires_at: Time,
}

/// Key material for a key whose `origin` is `external`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Import {
    pub import_id: String,
    /// Raw bytes, a seed or PKCS#8 DER, sealed as the import parameters say.
    pub sealed: Bytes64,
    /// Then the material is deleted, until it is imported again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub material_expires_at: Option<Time>,
    /// Other bytes than before: they become the new primary version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_version: bool,
}

/// A backup of one key to make.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyBackupRequest {
    /// The backup recipient of a cluster of another lineage. That is an export, so the key must allow one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A key with all its versions, encrypted.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyBackup {
    pub backup: Bytes64,
}

/// A key to restore.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RestoreKey {
    pub backup: Bytes64,
    /// The name in the backup when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// The public key with which clusters of other lineages make backups of keys for this one.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupRecipient {
    pub recipient: Bytes64,
}
