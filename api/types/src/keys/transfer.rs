//! Wrapping, importing, exporting, backing up and restoring individual keys.

use model_types::{KeyFormat, Scheme};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, SecretBase64, Time, Word};

/// A request to wrap either your own `key_material` or a `key` stored in the cluster.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Wrap {
    /// The key material to wrap, at most 8 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_material: Option<SecretBase64>,
    /// The name of a key whose primary version to wrap. This counts as an export and requires the
    /// same permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The format of the key material. Defaults to `pkcs8` for an asymmetric `key`, otherwise
    /// `raw`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// The wrapping scheme. The default depends on the wrapping key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// The identifier (`kid`) of the wrapping key in Azure Key Vault. If set, `wrapped` is the content
    /// of a `.byok` file, and the scheme is `rsa-aes-kwp-sha1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure_kid: Option<String>,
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
    /// The format of the wrapped key material. The material is returned without conversion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// The wrapping scheme. By default, it is inferred from the key and the length of `wrapped`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// The key version to use. By default, all usable versions are tried, newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// Allows the operation even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// Key material that was unwrapped or exported.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyMaterial {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_material: Option<SecretBase64>,
    /// The operation's secret output, encrypted to the `recipient` public key in the request. If
    /// this field is present, the plaintext is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// True if the key or key version that was used is marked as compromised. In that case, do not
    /// trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A request to export a key version.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExportRequest {
    /// The raw X25519, ML-KEM or X-Wing public key to encrypt the export to. Required unless the
    /// key's `export` is `plaintext`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// The key version to use. Defaults to the primary version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The export format. Defaults to `pkcs8` for asymmetric keys, otherwise `raw`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<KeyFormat>,
    /// Allows the operation even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A request for a public key with which to encrypt key material for import.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportParametersRequest {
    /// The encryption scheme for the import: `hpke-x25519` (the default), `rsa-oaep-sha256` or
    /// `rsa-aes-kwp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
}

/// A public key with which to encrypt key material. It is valid for one import into one key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportParameters {
    pub import_id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = Scheme))]
    pub scheme: Word<Scheme>,
    /// A raw X25519 public key, or an RSA `SubjectPublicKeyInfo` in DER.
    pub public_key: Bytes64,
    /// The HPKE `info` value to use when encrypting the key material.
    pub info: Bytes64,
    pub expires_at: Time,
}

/// A request to import key material into a key that was created with `origin` set to `external`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Import {
    pub import_id: String,
    /// The key material (raw bytes, a seed or PKCS#8 DER), encrypted to the public key that the
    /// cluster issued for this import.
    pub sealed: Bytes64,
    /// When the cluster deletes the imported material. You can import it again afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub material_expires_at: Option<Time>,
    /// If true, the material becomes a new primary version of the key. Otherwise a repeated import
    /// must supply material that one of the key's versions has held before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_version: bool,
}

/// A request to back up one key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyBackupRequest {
    /// The public key of an unrelated cluster that should be able to restore this key backup.
    /// Setting it counts as an export, so the backed-up key must be exportable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// An encrypted backup of one key and all its versions.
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
    /// The name of the restored key. Defaults to the name in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// A request to return destroyed or damaged versions to a key. `strongroom key recover` creates it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoverKey {
    /// The statement that the operators signed. It contains the material, encrypted to the cluster.
    pub statement: Bytes64,
    /// The operators' Ed25519 signatures of `statement`, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}

/// The public key to which unrelated clusters encrypt key backups that this cluster can restore.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupRecipient {
    pub recipient: Bytes64,
}
