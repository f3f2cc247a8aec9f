//! X.509 signing requests, self-signed certificates, and certificate chains stored with a key.

use serde::{Deserialize, Serialize};

use crate::{Span, Time};

/// A request to create a certificate signing request for the key's primary version.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CsrRequest {
    /// The subject's distinguished name, such as `CN=shop,O=Example`.
    pub subject: String,
    /// Subject alternative names. Each begins with `dns:`, `ip:`, `uri:` or `email:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub san: Vec<String>,
}

/// A certificate signing request (PKCS#10).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Csr {
    /// The certificate signing request in PEM.
    pub csr: String,
    /// The name of the key.
    pub key: String,
    pub version: u32,
}

/// Set either `self_signed` to sign a certificate, or `pem` to store a chain. `self_signed` is a
/// cryptographic operation: it requires the `user` role and stores nothing.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CertificateRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_signed: Option<SelfSigned>,
    /// A PEM certificate chain to store with the key version that matches its leaf certificate.
    /// Replaces that version's previous chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pem: Option<String>,
}

/// The parameters of a self-signed certificate for the key's primary version.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SelfSigned {
    /// The subject's distinguished name, such as `CN=shop,O=Example`.
    pub subject: String,
    /// Subject alternative names. Each begins with `dns:`, `ip:`, `uri:` or `email:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub san: Vec<String>,
    pub ttl: Span,
    /// Whether to create a CA certificate, which can sign other certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ca: bool,
}

/// The certificate chain of a key version.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Certificate {
    /// The certificate and the rest of its chain, in PEM.
    pub certificate: String,
    pub version: u32,
    pub subject: String,
    pub not_after: Time,
}

/// One page of the certificate chains stored with a key, ordered by key version.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Certificates {
    pub certificates: Vec<Certificate>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
