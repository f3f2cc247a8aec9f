//! The identity providers and CAs whose credentials the cluster accepts.

use std::collections::BTreeMap;

use model_types::issuer::{IssuerKind, JwtAlgorithm, SubjectSource, SubjectType};
use serde::{Deserialize, Serialize};

use crate::{SecretText, Span, Time, Word};

/// The part of `wire::PutIssuer` that nodes forward as one value. That type documents the fields.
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
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerOptions {
    /// Rejects JWTs that lack the claim named by `groups.claim`. By default such a JWT is accepted,
    /// and every `forbid` on one of the issuer's claimed groups applies to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_groups: bool,
    /// If set, groups in the JWT are ignored unless they match one of these patterns. `*` matches
    /// any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups_filter: Vec<String>,
    /// Whether a JWT must have the `email_verified` claim when its `email` claim names the
    /// principal. If omitted, this is true for a new issuer and unchanged for an existing one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_verified_email: Option<bool>,
    /// The OAuth client secret for interactive login, which some identity providers require even
    /// from public clients. It is not confidential: anyone can read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
}

impl IssuerOptions {
    /// Whether no option is set. The struct is then left out of messages, because older releases
    /// reject unknown fields.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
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

/// Whether an issuer currently accepts a credential, and which principal the credential identifies.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CredentialCheck {
    pub accepted: bool,
    /// A human-readable reason why the credential is rejected. The wording may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    pub groups: Vec<String>,
    pub mfa: bool,
    /// When the credential stops being accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Warnings that explain why the credential, although accepted, may not get the permissions
    /// that you expect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Selects the part of a credential that names the principal.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerSubject {
    /// The principal type. Defaults to `user` for `jwt` issuers and for email addresses, otherwise
    /// `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#type: Option<SubjectType>,
    /// The JWT claim that names the principal: a name, a path such as `a.b`, or a JSON pointer.
    /// Defaults to `sub`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// The certificate field that names the principal. Defaults to `uri`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<SubjectSource>,
}

/// Maps a credential's claims or subject to groups.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerGroups {
    /// The JWT claim that lists the groups: a name, a path such as `a.b`, or a JSON pointer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// Maps subject patterns to group names. In a pattern, `*` matches any text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, String>,
}

/// The `amr` and `acr` claim values that indicate multi-factor authentication.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerMfa {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amr: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acr: Vec<String>,
}

/// The OAuth client that `strongroom login` uses to get a JWT from the issuer.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuerLogin {
    /// The id of a public OAuth client.
    pub client_id: String,
    /// The OAuth scopes to request. Defaults to `openid`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

/// An identity provider or CA whose credentials the cluster accepts.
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
    /// The issuer's current signing keys, as JWKs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub keys: Vec<serde_json::Value>,
    /// The result of the latest key fetch. Absent if the issuer's keys are not fetched.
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
    #[serde(default, skip_serializing_if = "IssuerOptions::is_default")]
    pub options: IssuerOptions,
    /// Human-readable warnings about unsafe or ineffective settings, skipped keys and failing token
    /// reviews.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    pub revision: u64,
}

/// The result of the latest attempt to fetch an issuer's signing keys.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeysState {
    /// When the keys were last fetched successfully.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetched_at: Option<Time>,
    /// The id of the node that last tried to fetch the keys.
    pub by: u64,
    /// Why the last fetch failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An issuer that supports interactive login.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LoginIssuer {
    pub name: String,
    #[cfg_attr(feature = "openapi", schema(value_type = IssuerKind))]
    pub kind: Word<IssuerKind>,
    pub url: String,
    pub client_id: String,
    /// The OAuth client secret, which some providers require even from a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    pub scopes: Vec<String>,
}
