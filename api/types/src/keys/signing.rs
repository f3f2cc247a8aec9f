//! Signatures, MACs and hashes.

use std::collections::BTreeMap;

use model_types::{Algorithm, Encoding, HashAlgorithm, SaltLength, Scheme};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Word};

/// What to sign: a `message` or its `digest`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sign {
    /// The message to sign, at most 64 KiB. For a larger message, send its `digest` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Bytes64>,
    /// The message digest, computed with the scheme's hash function. Not supported by `ed25519` and
    /// `ml-dsa`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Bytes64>,
    /// The signature scheme. The default depends on the key's algorithm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// The signature encoding. Defaults to `der` for ECDSA, otherwise `raw`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<Encoding>,
    /// The context string for `ml-dsa` and `ed25519ph`, at most 255 bytes.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub context: Bytes64,
    /// The key version to sign with, which must be allowed to sign. Defaults to the primary
    /// version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    #[serde(default, skip_serializing_if = "SaltLength::is_default")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::PssSalt))]
    pub salt_length: SaltLength,
}

/// A signature.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Signature {
    /// The signature in standard base64, or in unpadded base64url if the `jws` encoding was
    /// requested.
    pub signature: String,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    #[cfg_attr(feature = "openapi", schema(value_type = Scheme))]
    pub scheme: Word<Scheme>,
    /// For a derived key, the context's public key as a DER `SubjectPublicKeyInfo`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<Bytes64>,
}

/// A signature to verify, with the message or digest and the parameters that it was created with.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Verify {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Bytes64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Bytes64>,
    /// The signature, encoded as `sign` returned it.
    pub signature: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<Encoding>,
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub context: Bytes64,
    /// The key version to use. By default, all usable versions are tried, newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Allows the operation even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
    #[serde(default, skip_serializing_if = "SaltLength::is_default")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::PssSalt))]
    pub salt_length: SaltLength,
}

/// Whether a signature or a MAC is valid.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Verified {
    pub valid: bool,
    /// The name of the key.
    pub key: String,
    /// The key version that created the signature or MAC. Absent if it is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// True if the key or key version that was used is marked as compromised. In that case, do not
    /// trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A message to authenticate.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MakeMac {
    /// The message to authenticate, at most 64 KiB.
    pub message: Bytes64,
    /// The key version to use. Defaults to the primary version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
}

/// A message authentication code. Its length is the output size of the key's hash function.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Mac {
    pub mac: Bytes64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// A MAC to check.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct VerifyMac {
    pub message: Bytes64,
    pub mac: Bytes64,
    /// The key version to use. By default, all usable versions are tried, newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Allows the operation even if the key or version is marked as compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A message to hash.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HashRequest {
    pub message: Bytes64,
    /// The hash algorithm. Defaults to `sha-256`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<HashAlgorithm>,
}

/// The digest of a message.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Digest {
    pub digest: Bytes64,
}

/// The public key of a key version, as PEM, raw bytes and JWK.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PublicKey {
    pub version: u32,
    #[cfg_attr(feature = "openapi", schema(value_type = Algorithm))]
    pub algorithm: Word<Algorithm>,
    /// The `SubjectPublicKeyInfo` in PEM.
    pub pem: String,
    /// The raw public key: PKCS#1 DER for RSA, the uncompressed point for ECDSA and ECDH, and the
    /// algorithm's standard encoding otherwise.
    pub raw: Bytes64,
    /// A JSON Web Key. Its `kid` is `name:version`.
    pub jwk: BTreeMap<String, String>,
}

/// A JSON Web Key Set (RFC 7517).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Jwks {
    pub keys: Vec<BTreeMap<String, String>>,
}
