//! Key agreement, key encapsulation, key derivation and data key pairs.

use model_types::Algorithm;
use serde::{Deserialize, Serialize};

use crate::{Bytes64, SecretBase64};

/// A request to compute a shared secret with another party's public key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Agree {
    /// The other party's public key: PEM, or the raw key or `SubjectPublicKeyInfo` in base64.
    pub public_key: String,
    /// A number or [`crate::PRIMARY_VERSION`]. Required once the key has had several versions.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::version_choice")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::version_choice::schema))]
    pub version: Option<u32>,
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A request to generate and encapsulate a shared secret.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Encapsulate {
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A request to recover the shared secret from a key encapsulation ciphertext.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Decapsulate {
    pub ciphertext: Bytes64,
    /// A number or [`crate::PRIMARY_VERSION`]. Required once the key has had several versions.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::version_choice")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::version_choice::schema))]
    pub version: Option<u32>,
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// Allows the operation even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A shared secret. Pass a secret from `agree` through a key derivation function before you use it.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SharedSecret {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_secret: Option<SecretBase64>,
    /// The operation's secret output, encrypted to the `recipient` public key in the request. If
    /// this field is present, the plaintext is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// Returned by `encapsulate`. Pass this ciphertext to `decapsulate` to recover the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ciphertext: Option<Bytes64>,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// True if the key or key version that was used is marked as compromised. In that case, do not
    /// trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A key to derive with HKDF-SHA-256, without a salt.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Derive {
    /// The `info` of HKDF, at most 8 KiB.
    pub context: Bytes64,
    /// The length of the derived key in bits. Must be a multiple of 8, up to 65,280.
    pub bits: u32,
    /// A number or [`crate::PRIMARY_VERSION`]. Required once the key has had several versions.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::version_choice")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::version_choice::schema))]
    pub version: Option<u32>,
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A derived key. The same key version and context always produce the same result.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Derived {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<SecretBase64>,
    /// The operation's secret output, encrypted to the `recipient` public key in the request. If
    /// this field is present, the plaintext is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// A key pair to create for the caller.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DataKeyPairRequest {
    /// The algorithm of the key pair. Must be asymmetric.
    pub algorithm: Algorithm,
    /// Additional authenticated data. Decryption needs the same bytes.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub aad: Bytes64,
    /// If true, the response contains only the encrypted private key, and omits the plaintext
    /// `private_key`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrapped_only: bool,
    /// A raw X25519, ML-KEM or X-Wing public key. If set, the operation's secret output is
    /// encrypted to this key and returned in the `sealed` field instead of in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A generated key pair. The cluster does not store it.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DataKeyPair {
    /// The generated public key, as a DER `SubjectPublicKeyInfo`.
    pub public_key: Bytes64,
    /// The generated private key, as PKCS#8 DER.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_key: Option<SecretBase64>,
    /// The operation's secret output, encrypted to the `recipient` public key in the request. If
    /// this field is present, the plaintext is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// The encrypted private key. Pass it to `decrypt` to recover the private key.
    pub wrapped_private_key: Bytes64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}
