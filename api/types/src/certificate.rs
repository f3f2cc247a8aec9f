//! X.509: requests and certificates that a key signs, and chains that are stored with it.

use serde::{Deserialize, Serialize};

use crate::{Span, Time};

/// A certificate signing request to make for the primary version.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CsrRequest {
    /// Such as `CN=shop,O=Example`.
    pub subject: String,
    /// Alternative names. Each begins with `dns:`, `ip:`, `uri:` or `email:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub san: Vec<String>,
}

/// A certificate signing request (PKCS#10).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Csr {
    /// PEM.
    pub csr: String,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// One of two things. `self_signed` is a use of the key, needs the role `user`, and stores nothing.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CertificateRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_signed: Option<SelfSigned>,
    /// A chain to store, in place of an earlier one, with the version whose certificate comes first in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pem: Option<String>,
}

/// A certificate that the primary version signs for itself.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SelfSigned {
    /// Such as `CN=shop,O=Example`.
    pub subject: String,
    /// Alternative names. Each begins with `dns:`, `ip:`, `uri:` or `email:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub san: Vec<String>,
    pub ttl: Span,
    /// Whether it may sign certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ca: bool,
}

/// The certificate of a version, and those that follow it in its chain.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Certificate {
    /// PEM.
    pub certificate: String,
    pub version: u32,
    pub subject: String,
    pub not_after: Time,
}

/// A page of the chains that are stored with a key, by version.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Certificates {
    pub certificates: Vec<Certificate>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
