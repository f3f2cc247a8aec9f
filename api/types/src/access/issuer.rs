//! `/v1/issuers`: the identity providers and CAs whose credentials the cluster accepts.

use serde::{Deserialize, Serialize};

use crate::{
    Issuer, IssuerGroups, IssuerKind, IssuerLogin, IssuerMfa, IssuerOptions, IssuerSubject,
    JwtAlgorithm, LoginIssuer, Span,
};

/// The configuration of a trusted identity provider or CA (an issuer). Changing it ends all login
/// sessions created with that issuer's credentials.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PutIssuer {
    pub kind: IssuerKind,
    /// The `iss` claim of the issuer's JWTs. Signing keys are fetched from this URL by OpenID
    /// Connect discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The URL of the issuer's JWKS, if it is on a different host than `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,
    /// The accepted audiences. A JWT's `aud` claim must contain one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audiences: Vec<String>,
    /// The issuer's public keys as JWKs. If set, no keys are fetched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Object>>))]
    pub keys: Option<Vec<serde_json::Value>>,
    /// How often the issuer's JWT signing keys are fetched. Defaults to `15m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Span>,
    /// How long the issuer's cached signing keys remain valid if they cannot be fetched again.
    /// Defaults to `24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_for: Option<Span>,
    /// How long after its `iat` time a JWT is accepted, even if it expires later. Defaults to `1h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Span>,
    /// The accepted signature algorithms. Defaults to all supported algorithms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub algorithms: Vec<JwtAlgorithm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<IssuerSubject>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<IssuerGroups>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mfa: Option<IssuerMfa>,
    /// The root CAs that client certificates must chain to, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roots_pem: Option<String>,
    /// If set, client certificates must be SPIFFE SVIDs of this trust domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_domain: Option<String>,
    /// The CAs to trust when fetching keys, in PEM. Replaces the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// If true, the issuer's tokens can only be used to log in, and each login is verified with a
    /// Kubernetes TokenReview.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub review: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<IssuerLogin>,
    #[serde(default, skip_serializing_if = "IssuerOptions::is_default")]
    pub options: IssuerOptions,
}

/// A page of issuers.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Issuers {
    pub issuers: Vec<Issuer>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// The issuers that support interactive login.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LoginIssuers(pub Vec<LoginIssuer>);
