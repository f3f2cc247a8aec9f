//! Fields that were added to the key requests after their Rust types were released. See [`Extended`].

use model_types::{KeyDerivation, SaltLength};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Extended, Extension};

/// The context that selects the key, for a derived key only. At most 8 KiB.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DerivationContext(pub Bytes64);

impl Extension for DerivationContext {
    const FIELD: &'static str = "context";
}

/// The context of the new ciphertext. If its key is derived, it defaults to `context`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TargetContext(pub Bytes64);

impl Extension for TargetContext {
    const FIELD: &'static str = "to_context";
}

/// A request with the field `context`.
pub type WithContext<T> = Extended<T, DerivationContext>;

impl Extension for KeyDerivation {
    const FIELD: &'static str = "derivation";
}

/// An RSA, ECDSA or Ed25519 public key in PEM. The new key has no private key, so it only verifies
/// and encrypts.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PublicKeyPem(pub Option<String>);

impl Extension for PublicKeyPem {
    const FIELD: &'static str = "public_key";
}

/// The length of an RSA-PSS salt: `hash` for that of the digest, which is the default, or a number of
/// bytes. `auto` signs with the longest salt that fits, and verifies any length.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(value_type = String))]
pub struct PssSalt(pub SaltLength);

impl Extension for PssSalt {
    const FIELD: &'static str = "salt_length";
}

/// A request with the field `salt_length`.
pub type WithSalt<T> = Extended<T, PssSalt>;

/// The key version to encrypt with, which must be allowed to encrypt. Defaults to the primary version.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RawVersion(pub Option<u32>);

impl Extension for RawVersion {
    const FIELD: &'static str = "version";
}
