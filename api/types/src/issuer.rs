//! `/v1/issuers`: those who vouch for callers.

use std::collections::BTreeMap;

use model_types::issuer::{IssuerKind, JwtAlgorithm, SubjectSource, SubjectType};
use serde::{Deserialize, Serialize};

use crate::{Extension, SecretText, Span, Time, Word};

/// An issuer to create or to replace. A change ends the sessions that it vouched for.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PutIssuer {
    pub kind: IssuerKind,
    /// The `iss` of its JWTs. Keys are found from it by OpenID Connect discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Where its keys are, if that is on another host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,
    /// A JWT must name one of them in `aud`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audiences: Vec<String>,
    /// Public keys as JWKs. With them nothing is fetched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Object>>))]
    pub keys: Option<Vec<serde_json::Value>>,
    /// How often keys are fetched; `15m` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Span>,
    /// How long fetched keys stay in force while fetching fails; `24h` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_for: Option<Span>,
    /// How long after its `iat` a JWT is accepted, however late it expires; `1h` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Span>,
    /// All when absent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub algorithms: Vec<JwtAlgorithm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<IssuerSubject>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<IssuerGroups>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mfa: Option<IssuerMfa>,
    /// The authorities of client certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roots_pem: Option<String>,
    /// Client certificates are SPIFFE SVIDs of this domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_domain: Option<String>,
    /// The authorities to trust when keys are fetched, in place of the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// Its tokens are good for a login only, at which Kubernetes is asked about them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub review: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<IssuerLogin>,
}

/// Further settings of an issuer of JWTs.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerOptions {
    /// Rejects a JWT that lacks `groups.claim`. Set it if a policy forbids something to one of the groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_groups: bool,
    /// Only claimed groups that match one of these patterns count; `*` matches any text. All count when absent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups_filter: Vec<String>,
    /// If `subject.claim` is `email`: whether a JWT must have `email_verified`. When absent, it is true for a new
    /// issuer, and an existing one keeps its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_verified_email: Option<bool>,
    /// For providers that require a secret from the public client of `login`. Anyone can read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
}

impl Extension for IssuerOptions {
    const FIELD: &'static str = "options";
}

/// A credential to check against an issuer. Give exactly one of the fields.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CheckCredential {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub jwt: Option<SecretText>,
    /// A client certificate, followed by its intermediates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_pem: Option<String>,
}

/// Whether an issuer accepts a credential now, and as whom.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CredentialCheck {
    pub accepted: bool,
    /// Why it is rejected, for people. The text may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    pub groups: Vec<String>,
    pub mfa: bool,
    /// When it stops being accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Why an accepted credential may not have the expected rights.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// How an issuer's credentials name a principal.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerSubject {
    /// When absent: `user` for `jwt` and for e-mail addresses, else `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#type: Option<SubjectType>,
    /// Of a JWT: a name, a path such as `a.b`, or a JSON pointer; `sub` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// Of a certificate; `uri` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<SubjectSource>,
}

/// How an issuer's credentials name groups.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerGroups {
    /// Of a JWT: a name, a path such as `a.b`, or a JSON pointer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// From a pattern of subjects, in which `*` stands for any text, to their group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, String>,
}

/// What in a JWT means a second factor.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerMfa {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amr: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acr: Vec<String>,
}

/// How `strongroom login` asks an issuer for a JWT.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerLogin {
    /// Of a public client.
    pub client_id: String,
    /// `openid` when absent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

/// Somebody who vouches for callers.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Issuer {
    pub name: String,
    #[cfg_attr(feature = "openapi", schema(value_type = IssuerKind))]
    pub kind: Word<IssuerKind>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audiences: Vec<String>,
    /// Those in force, as JWKs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub keys: Vec<serde_json::Value>,
    /// Present where keys are fetched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_state: Option<KeysState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_for: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<JwtAlgorithm>))]
    pub algorithms: Vec<Word<JwtAlgorithm>>,
    pub subject: IssuerSubject,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<IssuerGroups>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mfa: Option<IssuerMfa>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roots_pem: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_domain: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub review: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<IssuerLogin>,
    #[serde(default, skip_serializing_if = "Extension::is_default")]
    pub options: IssuerOptions,
    /// Unsafe or ineffective settings, skipped keys and failing token reviews, for people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    pub revision: u64,
}

/// How fetching the keys of an issuer went.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeysState {
    /// The last success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetched_at: Option<Time>,
    /// The node that tried last.
    pub by: u64,
    /// Why that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A page of issuers.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Issuers {
    pub issuers: Vec<Issuer>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// An issuer at which people can log in.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LoginIssuer {
    pub name: String,
    #[cfg_attr(feature = "openapi", schema(value_type = IssuerKind))]
    pub kind: Word<IssuerKind>,
    pub url: String,
    pub client_id: String,
    /// Some providers require it even from a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    pub scopes: Vec<String>,
}

/// The issuers that have `login`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LoginIssuers(pub Vec<LoginIssuer>);
