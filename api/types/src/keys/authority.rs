//! `/v1/cas`: the requests that create certificate authorities (CAs), their keys and their profiles.

use serde::{Deserialize, Deserializer, Serialize};

use crate::{Algorithm, CertificateUsage, LinkSource, ProfileSubject, Span};

/// A CA to create, together with its key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateCa {
    pub name: String,
    /// The distinguished name, such as `CN=Example Root,O=Example`.
    pub subject: String,
    /// An RSA, ECDSA or Ed25519 algorithm. Defaults to `ecdsa-p256`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
    /// How long the CA's certificate is valid. Defaults to 10 years for a root and 5 for an
    /// intermediate, and ends no later than the parent's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// The CA of this namespace that signs the new one. Without it, the new CA is a root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// If true, a CA outside the cluster signs the new one, which has no certificate until then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[cfg_attr(feature = "openapi", schema(value_type = LinkSource))]
    pub link: Option<LinkSource>,
}

/// A request to give a CA a new key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollOverCa {
    /// How long the new certificate is valid. The default is the same as for a new CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::KeepSubject))]
    pub keep_subject: bool,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[cfg_attr(feature = "openapi", schema(value_type = LinkSource))]
    pub link: Option<LinkSource>,
}

/// Who may request which certificates. In a pattern, `*` matches one label or path segment, and `**`
/// one or more.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PutProfile {
    /// Principals and groups, such as `token:<id>` or `group:corp/web`. No role can replace this list.
    #[serde(default)]
    pub requesters: Vec<String>,
    /// Patterns of host names, such as `*.shop.example`.
    #[serde(default)]
    pub dns_names: Vec<String>,
    /// Networks, such as `10.0.0.0/8`.
    #[serde(default)]
    pub ip_ranges: Vec<String>,
    /// Patterns of URIs, such as `spiffe://prod/ns/shop/**`.
    #[serde(default)]
    pub uris: Vec<String>,
    /// Whether a certificate may have a wildcard name.
    #[serde(default)]
    pub wildcards: bool,
    /// Every certificate gets all of these.
    pub usages: Vec<CertificateUsage>,
    /// The longest lifetime of a certificate, and the default.
    pub max_ttl: Span,
    #[serde(default, skip_serializing_if = "ProfileSubject::is_empty")]
    pub subject: ProfileSubject,
}

/// Rejects `"link": null`, so that a caller who meant to link a key does not get a generated one.
fn not_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<LinkSource>, D::Error> {
    LinkSource::deserialize(deserializer).map(Some)
}
