//! Responses whose secrets can be encrypted (sealed) to a recipient's public key.
//!
//! The server writes these types. A client reads [`Sealed`] if it sent a `recipient`, and otherwise the
//! types with the same names in the crate root.
//!
//! Sealing protects against an intermediary that reads the traffic, but not one that modifies it.
//! Such an intermediary can replace the recipient key, and HPKE base mode does not authenticate the
//! sender.

use serde::{Deserialize, Serialize};

pub use model_types::sealing_info;

use crate::{Bytes64, SecretBase64};

/// A decrypted value. It is returned in `plaintext`, or encrypted in `sealed` if the request
/// supplied a recipient's public key.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Plaintext {
    #[serde(flatten)]
    pub secret: PlaintextOrSealed,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// True if the key or key version that was used is marked as compromised. In that case, do not
    /// trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

/// A secret in a response, either in the clear or encrypted to the request's recipient.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PlaintextOrSealed {
    Plaintext(SecretBase64),
    Sealed(Bytes64),
}

/// A generated data key. Store `ciphertext` with your data, and pass it to `decrypt` to recover the
/// key. The key itself is in `plaintext`, or encrypted in `sealed` if the request supplied a
/// recipient's public key. A request with `wrapped_only` gets neither of these two fields.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DataKey {
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(value_type = PlaintextOrSealed))]
    pub secret: Option<PlaintextOrSealed>,
    pub ciphertext: Bytes64,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// Random bytes, either in the clear or encrypted to the request's recipient.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Random {
    Random(SecretBase64),
    Sealed(Bytes64),
}

/// OpenAPI schemas for the enums that hold either a plaintext or an encrypted secret. Each is
/// described as an object with two optional fields, because client generators mishandle an `allOf`
/// that contains a `oneOf`.
#[cfg(feature = "openapi")]
mod schema {
    use std::borrow::Cow;

    use utoipa::openapi::{RefOr, schema::Schema};
    use utoipa::{PartialSchema, ToSchema};

    use crate::{Bytes64, SecretBase64};

    macro_rules! one_of {
        ($($(#[$doc:meta])* $name:ident { $plain:ident })*) => {$(
            $(#[$doc])*
            #[derive(ToSchema)]
            #[expect(dead_code, reason = "only its schema is used")]
            struct $name {
                $plain: Option<SecretBase64>,
                /// The secret, encrypted to the recipient with HPKE (RFC 9180) in base mode, using
                /// X25519, HKDF-SHA256 and AES-256-GCM.
                sealed: Option<Bytes64>,
            }

            impl PartialSchema for super::$name {
                fn schema() -> RefOr<Schema> {
                    $name::schema()
                }
            }

            impl ToSchema for super::$name {
                fn name() -> Cow<'static, str> {
                    $name::name()
                }

                fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                    $name::schemas(schemas);
                }
            }
        )*};
    }

    one_of! {
        /// A secret, either in the clear or encrypted to the request's recipient.
        PlaintextOrSealed { plaintext }
        /// Random bytes. They are returned in `random`, or encrypted in `sealed` if the request
        /// supplied a recipient's public key.
        Random { random }
    }
}

/// The client's view of any response whose secret is encrypted to a recipient.
#[derive(Clone, Debug, Deserialize)]
pub struct Sealed {
    pub sealed: Bytes64,
    /// The wrapped data key. Present only in data key responses.
    #[serde(default)]
    pub ciphertext: Option<Bytes64>,
    /// The name of the key. Empty in a response with random bytes, which involves no key.
    #[serde(default)]
    pub key: String,
    #[serde(default)]
    pub version: u32,
}

impl Sealed {
    /// Returns the HPKE `info` parameter that the recipient needs to decrypt the `sealed` field.
    pub fn info(&self, request_id: &str, aad_digest: &[u8; 32]) -> Vec<u8> {
        sealing_info(request_id, &self.key, self.version, aad_digest)
    }
}
