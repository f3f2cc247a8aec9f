//! Plaintexts that are sealed to a recipient: `recipient` in a request, `sealed` in its answer.
//!
//! These are the requests and answers as the server reads and writes them. A client that sends no
//! recipient can use the types of the same names in the crate root.
//!
//! Sealing protects against a hop that reads the traffic, not against one that changes it: such a hop
//! can replace the recipient in the request, and HPKE base mode does not authenticate the sender.

use serde::{Deserialize, Serialize};

pub use model_types::sealing_info;

use crate::{Bytes64, Scheme, SecretBase64};

/// A ciphertext to decrypt.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Decrypt {
    pub ciphertext: Bytes64,
    /// The additional authenticated data that the value was encrypted with.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub aad: Bytes64,
    /// A raw public key of X25519, ML-KEM or X-Wing. The answer is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
    /// For RSA keys: `rsa-oaep-sha256` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    /// For RSA keys. When absent, every version that may process is tried, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Allows a key or a version that is compromised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

/// A data key to create.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DataKeyRequest {
    /// The length of the key: 128, 192, 256 or 512.
    pub bits: u32,
    /// Additional authenticated data. Decryption needs the same bytes.
    #[serde(default, skip_serializing_if = "Bytes64::is_empty")]
    pub aad: Bytes64,
    /// Leaves the plaintext out of the answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrapped_only: bool,
    /// A raw public key of X25519, ML-KEM or X-Wing. The plaintext is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// How many random bytes to draw.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RandomRequest {
    /// 1 to 65,536.
    pub bytes: u32,
    /// A raw public key of X25519, ML-KEM or X-Wing. The answer is `sealed` to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A decrypted value: `plaintext`, or `sealed` when the request named a recipient.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Plaintext {
    #[serde(flatten)]
    pub secret: PlaintextOrSealed,
    /// The name of the key.
    pub key: String,
    pub version: u32,
    /// The key or the version is compromised: do not trust the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compromised: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PlaintextOrSealed {
    Plaintext(SecretBase64),
    Sealed(Bytes64),
}

/// A data key: `plaintext`, or `sealed` when the request named a recipient, or neither after `wrapped_only`.
/// Store `ciphertext` beside the data; decrypt opens it.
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

/// The answer to random, with either `random` or `sealed`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Random {
    Random(SecretBase64),
    Sealed(Bytes64),
}

/// One of two fields, as an object that may have each: generators of clients lose an `allOf` over a `oneOf`.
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
                /// HPKE (RFC 9180), base mode, with X25519, HKDF-SHA256 and AES-256-GCM.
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
        /// Bytes as they are, or sealed to the recipient that the request named.
        PlaintextOrSealed { plaintext }
        /// Random bytes: `random`, or `sealed` when the request named a recipient.
        Random { random }
    }
}

/// Any of these answers, as a client reads it when it sent a recipient.
#[derive(Clone, Debug, Deserialize)]
pub struct Sealed {
    pub sealed: Bytes64,
    /// In the answer to data-key only.
    #[serde(default)]
    pub ciphertext: Option<Bytes64>,
    /// The name of the key; empty in the answer to random, which has no key.
    #[serde(default)]
    pub key: String,
    #[serde(default)]
    pub version: u32,
}

impl Sealed {
    /// The HPKE `info` with which the recipient opens `sealed`.
    pub fn info(&self, request_id: &str, aad_digest: &[u8; 32]) -> Vec<u8> {
        sealing_info(request_id, &self.key, self.version, aad_digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_read_the_answers_of_a_server() {
        let secret = PlaintextOrSealed::Plaintext(SecretBase64::from(b"hi".to_vec()));
        let answer = Plaintext { secret, key: "a".into(), version: 1, compromised: false };
        let json = serde_json::to_string(&answer).unwrap();
        let read: crate::Plaintext = serde_json::from_str(&json).unwrap();
        read.plaintext.expose(|bytes| assert_eq!(bytes, b"hi"));
        assert!(serde_json::from_str::<Sealed>(&json).is_err());

        let secret = PlaintextOrSealed::Sealed(Bytes64(b"hi".to_vec()));
        let json = serde_json::to_string(&Plaintext {
            secret,
            key: "a".into(),
            version: 1,
            compromised: false,
        });
        let json = json.unwrap();
        assert_eq!(json, r#"{"sealed":"aGk=","key":"a","version":1}"#);
        let read: Sealed = serde_json::from_str(&json).unwrap();
        assert_eq!(read.info("r", &[0; 32]), sealing_info("r", "a", 1, &[0; 32]));

        let none =
            DataKey { secret: None, ciphertext: Bytes64(vec![1]), key: "a".into(), version: 1 };
        let json = serde_json::to_string(&none).unwrap();
        assert_eq!(json, r#"{"ciphertext":"AQ==","key":"a","version":1}"#);

        let random = Random::Random(SecretBase64::from(b"hi".to_vec()));
        assert_eq!(serde_json::to_string(&random).unwrap(), r#"{"random":"aGk="}"#);
        let json = serde_json::to_string(&Random::Sealed(Bytes64(vec![1]))).unwrap();
        let read: Sealed = serde_json::from_str(&json).unwrap();
        assert_eq!(read.info("r", &[0; 32]), sealing_info("r", "", 0, &[0; 32]));
    }

    #[test]
    fn a_request_without_a_recipient_equals_the_plain_one() {
        let (ciphertext, aad) = (Bytes64(vec![1]), Bytes64(vec![2]));
        let plain = crate::Decrypt {
            ciphertext: ciphertext.clone(),
            aad: aad.clone(),
            ..crate::Decrypt::default()
        };
        let full = Decrypt {
            ciphertext,
            aad,
            recipient: None,
            scheme: None,
            version: None,
            accept_compromised: false,
        };
        let json = serde_json::to_string(&full).unwrap();
        assert_eq!(json, serde_json::to_string(&plain).unwrap());
        assert!(serde_json::from_str::<Decrypt>(&json).unwrap().recipient.is_none());
    }
}
