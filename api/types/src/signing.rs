//! Signatures, MACs and hashes.

use std::collections::BTreeMap;

use model_types::{Algorithm, Encoding, HashAlgorithm, Scheme};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Word};

/// What to sign: a `message` or its `digest`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sign {
    /// At most 64 KiB. Sign the digest of more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Bytes64>,
    /// By the hash of the scheme. `ed25519` and `ml-dsa` take none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Bytes64>,
    /// The default of the algorithm when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// `der` for ECDSA and `raw` for all others when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<Encoding>,
    /// At most 255 bytes, for `ml-dsa` and `ed25519ph`.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub context: Bytes64,
}

impl Sign {
    /// Chooses the version that signs; `None` is the primary one.
    pub fn with_version(self, version: Option<u32>) -> SignRequest {
        let Self { message, digest, scheme, encoding, context } = self;
        SignRequest { message, digest, scheme, encoding, context, version }
    }
}

/// What to sign: a `message` or its `digest`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[non_exhaustive]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Sign))]
pub struct SignRequest {
    /// At most 64 KiB. Sign the digest of more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Bytes64>,
    /// By the hash of the scheme. `ed25519` and `ml-dsa` take none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Bytes64>,
    /// The default of the algorithm when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// `der` for ECDSA and `raw` for all others when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<Encoding>,
    /// At most 255 bytes, for `ml-dsa` and `ed25519ph`.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub context: Bytes64,
    /// The version that signs; the primary one when absent. It must be allowed to sign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
}

/// A signature.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Signature {
    /// Standard base64; with the encoding `jws`, base64url without padding.
    pub signature: String,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    #[cfg_attr(feature = "openapi", schema(value_type = Scheme))]
    pub scheme: Word<Scheme>,
}

/// A signature to check, with all that it was made of.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Verify {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Bytes64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Bytes64>,
    /// As `sign` answered it.
    pub signature: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<Encoding>,
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub context: Bytes64,
    /// When absent, every version that may process is tried, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// Whether a signature or a MAC is valid.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Verified {
    pub valid: bool,
    /// The name of the key.
    pub key: String,
    /// The version that made it; absent when none did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The key or the version is compromised: do not trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A message to authenticate.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MakeMac {
    /// At most 64 KiB.
    pub message: Bytes64,
    /// The primary version when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
}

/// A message authentication code, as long as a digest of its hash.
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
    /// When absent, every version that may process is tried, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A message to hash.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HashRequest {
    pub message: Bytes64,
    /// `sha-256` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<HashAlgorithm>,
}

/// The digest of a message.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Digest {
    pub digest: Bytes64,
}

/// The public key of a version, in three forms.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PublicKey {
    pub version: u32,
    #[cfg_attr(feature = "openapi", schema(value_type = Algorithm))]
    pub algorithm: Word<Algorithm>,
    /// `SubjectPublicKeyInfo`.
    pub pem: String,
    /// PKCS#1 DER for RSA, the uncompressed point for ECDSA and ECDH, else the bytes of the standard.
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
