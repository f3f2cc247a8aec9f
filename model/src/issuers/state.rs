//! The stored records of a credential issuer.

use std::sync::LazyLock;

use model_types::issuer::{
    CertificateRules, GroupPatterns, IssuerKind, JwtKey, JwtOptions, JwtRules, SubjectType,
};
use model_types::{Name, NodeId, Revision, Span, Time};
use serde::{Deserialize, Serialize};

/// The first version of the state format in which a JWT issuer can have [`JwtOptions`].
pub const ISSUER_OPTIONS_FORMAT: u16 = 5;

/// A small record that summarizes a credential issuer. Authentication reads it on each request,
/// whereas the much larger configuration and public keys are stored separately and cached.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Issuer {
    /// Changes whenever the issuer's configuration or keys change.
    pub revision: Revision,
    pub name: Name,
    pub kind: IssuerKind,
    /// The revision of the last [`IssuerConfig`] change. Sessions created before that change are
    /// invalid.
    pub configured: Revision,
}

/// An issuer's configuration and keys. They can exceed the record size limit, so they are stored in
/// chunks.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssuerBody {
    pub config: IssuerConfig,
    pub keys: Vec<JwtKey>,
}

/// How an issuer's credentials are verified and mapped to principals and groups.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssuerConfig {
    pub kind: IssuerKind,
    pub subject_type: SubjectType,
    pub patterns: GroupPatterns,
    pub vouches: CredentialRules,
}

/// The type of credential that an issuer provides, with the rules for verifying it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum CredentialRules {
    Jwts(Box<JwtIssuer>),
    Certificates(CertificateRules),
    /// A JWT issuer with extra options. Requires state format [`ISSUER_OPTIONS_FORMAT`].
    JwtsWithOptions(Box<JwtIssuer>, JwtOptions),
}

/// The configuration of an identity provider that issues JWTs.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwtIssuer {
    pub rules: JwtRules,
    /// How to fetch the issuer's JWKS. `None` if the keys were supplied directly or are not needed.
    pub fetching: Option<JwksFetchConfig>,
    pub ca_pem: Option<String>,
    /// Whether tokens are verified with the Kubernetes `TokenReview` API. Such tokens are only
    /// accepted at login.
    pub review: bool,
    /// The public OAuth client id and the scopes for interactive login.
    pub login: Option<(String, Vec<String>)>,
}

/// Where and how often to fetch an issuer's JWKS, and how long stale keys stay usable.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwksFetchConfig {
    pub jwks_url: Option<String>,
    pub refresh: Span,
    pub stale_for: Span,
}

/// The status of fetching an issuer's public keys (JWKS). The time of the last success only
/// increases, so updating this record cannot make the keys too old for a request that was already
/// authenticated.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwksFetchStatus {
    pub succeeded_at: Option<Time>,
    pub tried_at: Time,
    pub by: NodeId,
    pub error: Option<String>,
}

impl IssuerConfig {
    /// Returns the issuer's JWT configuration, or `None` for a certificate issuer.
    pub fn jwts(&self) -> Option<&JwtIssuer> {
        match &self.vouches {
            CredentialRules::Jwts(jwts) | CredentialRules::JwtsWithOptions(jwts, _) => Some(jwts),
            CredentialRules::Certificates(_) => None,
        }
    }

    pub fn options(&self) -> &JwtOptions {
        static DEFAULT: LazyLock<JwtOptions> = LazyLock::new(JwtOptions::default);
        if let CredentialRules::JwtsWithOptions(_, options) = &self.vouches {
            options
        } else {
            &DEFAULT
        }
    }

    pub fn fetching(&self) -> Option<&JwksFetchConfig> {
        self.jwts()?.fetching.as_ref()
    }
}
