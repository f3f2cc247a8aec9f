//! Requests and responses for issuers of JWTs and client certificates.

use std::collections::BTreeMap;

use model_types::issuer::{IssuerKind, JwtAlgorithm, SubjectSource, SubjectType};
use serde::{Deserialize, Serialize};
use values::{SecretText, Span, Time, Word};

/// A request to create or replace an issuer.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutIssuer {
    pub kind: IssuerKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audiences: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<serde_json::Value>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_for: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub algorithms: Vec<JwtAlgorithm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<IssuerSubject>,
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
}

/// Additional settings of a JWT issuer.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerOptions {
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_groups: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups_filter: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_verified_email: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
}

impl IssuerOptions {
    /// Whether no option is set. The struct is then left out of serialized messages, because nodes
    /// on older releases reject unknown fields.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Selects the part of a credential that names the principal.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerSubject {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#type: Option<SubjectType>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<SubjectSource>,
}

/// Maps a credential's claims or subject to groups.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerGroups {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, String>,
}

/// The `amr` and `acr` claim values that indicate multi-factor authentication.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerMfa {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amr: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acr: Vec<String>,
}

/// The OAuth client that `strongroom login` uses to get a JWT from the issuer.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerLogin {
    pub client_id: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

/// The configuration and current signing keys of an issuer.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Issuer {
    pub name: String,
    pub kind: Word<IssuerKind>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audiences: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<serde_json::Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_state: Option<KeysState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_for: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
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
    #[serde(default, skip_serializing_if = "IssuerOptions::is_default")]
    pub options: IssuerOptions,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    pub revision: u64,
}

/// The result of the latest attempt to fetch an issuer's signing keys.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeysState {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetched_at: Option<Time>,
    pub by: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A request to test whether an issuer accepts a JWT or certificate.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CheckCredential {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<SecretText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_pem: Option<String>,
}

/// Whether an issuer accepts a credential, and which principal the credential identifies.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct CredentialCheck {
    pub accepted: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    pub groups: Vec<String>,
    pub mfa: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An issuer that supports interactive login.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LoginIssuer {
    pub name: String,
    pub kind: Word<IssuerKind>,
    pub url: String,
    pub client_id: String,
    pub client_secret: Option<String>,
    pub scopes: Vec<String>,
}

/// All issuers that support interactive login.
pub type LoginIssuers = Vec<LoginIssuer>;
