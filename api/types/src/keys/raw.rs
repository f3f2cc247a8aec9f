//! Encryption with raw AES keys, in the block cipher modes that other products use.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, CipherMode, Padding, SecretBase64};

/// A value to encrypt with a raw AES key.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RawEncrypt {
    pub plaintext: SecretBase64,
    pub mode: CipherMode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub padding: Option<Padding>,
    /// 16 bytes for `cbc` and `ctr`, and 12 or 16 for `gcm`. Random by default. Choosing one needs
    /// the permission `decrypt`. Never use an IV twice with `ctr` or `gcm`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iv: Option<Bytes64>,
    /// Additional authenticated data, for `gcm` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aad: Option<Bytes64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::RawVersion))]
    pub version: Option<u32>,
}

/// A raw ciphertext. It has no header, so store its IV and version with it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RawCiphertext {
    /// In `gcm`, the last 16 bytes are the tag.
    pub ciphertext: Bytes64,
    /// Empty for modes without an IV.
    pub iv: Bytes64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// A raw ciphertext to decrypt, with the parameters that it was made with.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RawDecrypt {
    pub ciphertext: Bytes64,
    pub mode: CipherMode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub padding: Option<Padding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iv: Option<Bytes64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aad: Option<Bytes64>,
    /// A number or [`crate::PRIMARY_VERSION`]. `cbc`, `ctr` and `ecb` require it once the key has had
    /// several versions. The other modes try each version by default.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::version_choice")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::version_choice::schema))]
    pub version: Option<u32>,
    /// Decrypt even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// The plaintext of a raw ciphertext.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RawPlaintext {
    pub plaintext: SecretBase64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// Whether the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}
