//! JSON Web Tokens, and the OpenID discovery document for their verifiers.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Span, Time};

const DEFAULT_TTL_SECONDS: u64 = 3_600;

/// The claims of a JWT to sign.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignJwt {
    /// `iat` and `exp` are added if they are missing, and so is `iss` if the node has an issuer URL.
    #[cfg_attr(feature = "openapi", schema(value_type = std::collections::BTreeMap<String, Value>))]
    #[serde(deserialize_with = "crate::distinct::object")]
    pub claims: Map<String, Value>,
    /// Sets `exp` this far from now. The default is the `exp` of the claims, or else one hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// The key version that signs. The default is the primary version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// More header fields, such as `typ`. They must not include `alg`, `kid` or `b64`.
    #[cfg_attr(feature = "openapi", schema(value_type = std::collections::BTreeMap<String, Value>, required = false))]
    #[serde(
        default,
        deserialize_with = "crate::distinct::object",
        skip_serializing_if = "Map::is_empty"
    )]
    pub headers: Map<String, Value>,
    /// Does not add the node's issuer URL as the default `iss`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omit_issuer: bool,
}

/// A signed JWT.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedJwt {
    pub jwt: String,
    /// The key version that signed it.
    pub version: u32,
}

/// The part of OpenID Connect's provider metadata that verifiers need.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenidConfiguration {
    pub issuer: String,
    pub jwks_uri: String,
    pub response_types_supported: Vec<String>,
    pub subject_types_supported: Vec<String>,
    pub id_token_signing_alg_values_supported: Vec<String>,
}

/// Why a JWT is not signed.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum InvalidClaims {
    #[error("the claim `{name}` must be {expected}")]
    WrongType { name: String, expected: &'static str },
    #[error("`ttl` must be at least 1s")]
    NoLifetime,
}

impl SignJwt {
    /// Returns the claims with `iat` and `exp`. Fails if a registered claim has a type that verifiers
    /// reject (RFC 7519, section 4.1).
    pub fn into_claims(self, now: Time) -> Result<Map<String, Value>, InvalidClaims> {
        let Self { mut claims, ttl, .. } = self;
        for (name, value) in &claims {
            let is_string_list =
                || value.as_array().is_some_and(|all| all.iter().all(Value::is_string));
            let expected = match name.as_str() {
                "iss" | "sub" | "jti" if !value.is_string() => "a string",
                "aud" if !value.is_string() && !is_string_list() => "a string or a list of strings",
                "exp" | "nbf" | "iat" if !value.is_number() => "a number of seconds since 1970",
                _ => continue,
            };
            return Err(InvalidClaims::WrongType { name: name.clone(), expected });
        }
        let now = now.0 / 1_000;
        claims.entry("iat").or_insert(now.into());
        if ttl.is_some() || !claims.contains_key("exp") {
            let seconds = ttl.map_or(DEFAULT_TTL_SECONDS, |ttl| ttl.0 / 1_000);
            if seconds == 0 {
                return Err(InvalidClaims::NoLifetime);
            }
            claims.insert("exp".into(), (now + seconds).into());
        }
        Ok(claims)
    }
}
