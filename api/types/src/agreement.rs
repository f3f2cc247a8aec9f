//! Secrets that are agreed on, encapsulated or derived, and key pairs for callers.

use model_types::Algorithm;
use serde::{Deserialize, Serialize};

use crate::{Bytes64, SecretBase64};

/// The other party of a key agreement.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Agree {
    /// PEM, or base64 of the raw key or of its `SubjectPublicKeyInfo`.
    pub public_key: String,
    /// The primary version when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A shared secret to create.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Encapsulate {
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A ciphertext of a key encapsulation.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Decapsulate {
    pub ciphertext: Bytes64,
    /// The primary version when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A shared secret. Pass that of `agree` through a key derivation function before you use it.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SharedSecret {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_secret: Option<SecretBase64>,
    /// In place of the secret, when the request named a recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// From `encapsulate`: what `decapsulate` takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ciphertext: Option<Bytes64>,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// The key or the version is compromised: do not trust the result.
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
    /// A multiple of 8, up to 65,280.
    pub bits: u32,
    /// The primary version when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A derived key. The same version and context always give the same one.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Derived {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<SecretBase64>,
    /// In place of the secret, when the request named a recipient.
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
    /// One that has a public key.
    pub algorithm: Algorithm,
    /// Additional authenticated data. Decryption needs the same bytes.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub aad: Bytes64,
    /// Leaves `private_key` out of the answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrapped_only: bool,
    /// A raw public key of X25519, ML-KEM or X-Wing. The secret is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A key pair. The cluster does not keep it.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DataKeyPair {
    /// `SubjectPublicKeyInfo` in DER.
    pub public_key: Bytes64,
    /// PKCS#8 in DER.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_key: Option<SecretBase64>,
    /// In place of the secret, when the request named a recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    /// `decrypt` opens it.
    pub wrapped_private_key: Bytes64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}
