//! The records of an issuer.

use std::sync::LazyLock;

use model_types::issuer::{
    CertificateRules, GroupPatterns, IssuerKind, JwtKey, JwtOptions, JwtRules, SubjectType,
};
use model_types::{Name, NodeId, Revision, Span, Time};
use serde::{Deserialize, Serialize};

/// The first format in which an issuer can have [`JwtOptions`].
pub const ISSUER_OPTIONS_FORMAT: u16 = 5;

/// All that a request has to read of it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Issuer {
    /// Moves with its [`IssuerBody`].
    pub revision: Revision,
    pub name: Name,
    pub kind: IssuerKind,
    /// The last change of its [`IssuerConfig`]. Sessions that are older have ended.
    pub configured: Revision,
}

/// Too large for one record, so it is kept in parts.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssuerBody {
    pub config: IssuerConfig,
    pub keys: Vec<JwtKey>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssuerConfig {
    pub kind: IssuerKind,
    pub subject_type: SubjectType,
    pub patterns: GroupPatterns,
    pub vouches: Vouches,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Vouches {
    Jwts(Box<JwtIssuer>),
    Certificates(CertificateRules),
    /// Needs [`ISSUER_OPTIONS_FORMAT`].
    JwtsWithOptions(Box<JwtIssuer>, JwtOptions),
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwtIssuer {
    pub rules: JwtRules,
    /// `None` where its keys were pasted, or are not needed.
    pub fetching: Option<Fetching>,
    pub ca_pem: Option<String>,
    /// Kubernetes is asked about each token, and only at a login.
    pub review: bool,
    /// The id of a public client, and its scopes.
    pub login: Option<(String, Vec<String>)>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Fetching {
    pub jwks_url: Option<String>,
    pub refresh: Span,
    pub stale_for: Span,
}

/// How fetching went. Its success only moves forward, so what was decided on it holds until a time.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeysFetched {
    pub succeeded_at: Option<Time>,
    pub tried_at: Time,
    pub by: NodeId,
    pub error: Option<String>,
}

impl IssuerConfig {
    pub fn jwts(&self) -> Option<&JwtIssuer> {
        match &self.vouches {
            Vouches::Jwts(jwts) | Vouches::JwtsWithOptions(jwts, _) => Some(jwts),
            Vouches::Certificates(_) => None,
        }
    }

    pub fn options(&self) -> &JwtOptions {
        static DEFAULT: LazyLock<JwtOptions> = LazyLock::new(JwtOptions::default);
        if let Vouches::JwtsWithOptions(_, options) = &self.vouches { options } else { &DEFAULT }
    }

    pub fn fetching(&self) -> Option<&Fetching> {
        self.jwts()?.fetching.as_ref()
    }
}
