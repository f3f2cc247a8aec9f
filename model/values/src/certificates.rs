//! Certificate authorities (CAs), their profiles and their ACME bindings.

mod expiring;

use model_types::{Algorithm, CertificateUsage, RevocationReason};
use serde::{Deserialize, Serialize};

pub use self::expiring::{CurrentCertificates, LoggedCertificate};
use crate::{Span, Time, Word};

/// The part of `wire::CreateCa` that nodes forward as one value. That type documents the fields.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateCa {
    pub name: String,
    pub subject: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
}

/// The part of `wire::RollOverCa` that nodes forward as one value. That type documents the fields.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RollOverCa {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
}

/// The certificate that an external CA has issued for one of a CA's keys.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SetCaCertificate {
    /// The certificate in PEM. Its issuers may follow it.
    pub certificate: String,
    /// Further issuers, in PEM.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub chain: String,
}

/// A certificate authority.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CertificateAuthority {
    pub name: String,
    /// The name of the CA's key. Each rollover adds a version to it.
    pub key: String,
    #[cfg_attr(feature = "openapi", schema(value_type = Algorithm))]
    pub algorithm: Word<Algorithm>,
    /// `enabled` while the CA issues. Otherwise the state of its key, or `revoked`, `expired`,
    /// `awaiting_certificate`, `awaiting_backup`, `frozen` or `limit_reached`.
    pub state: String,
    pub subject: String,
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub parent: Option<String>,
    pub external: bool,
    /// The key version that issues certificates.
    pub version: u32,
    /// That version's certificate in PEM. Null while the CA waits for an external CA or a backup.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub certificate: Option<String>,
    /// The certificate followed by its issuers, in PEM.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub chain: Option<String>,
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub not_after: Option<Time>,
    /// Whether the CA needs a new key, because its certificate expires within 90 days or has expired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expires_soon: bool,
    /// `issuer_compromised` if a CA above it is compromised, and `cannot_sign` if its linked key fails.
    /// The key lists its other problems in its own `problems`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<crate::KeyProblem>,
    /// The limits on names and usages in the chain, which every new certificate must keep.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<String>,
    /// Every key that the CA has had, oldest first. Empty in a list of CAs.
    pub versions: Vec<CaVersion>,
    /// `false` while a key of the CA waits for a backup and cannot be used. Present only with the cluster
    /// setting `backup_before_use`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backed_up: Option<bool>,
    pub created_at: Time,
    pub revision: u64,
    /// After a creation or a rollover, says if the lifetime was shortened to the parent's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One key of a CA.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CaVersion {
    pub version: u32,
    /// When its certificate expires. Null if it has none yet.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub not_after: Option<Time>,
    /// When its current revocation list was issued.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub crl_issued_at: Option<Time>,
}

/// A page of CAs.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CertificateAuthorities {
    pub cas: Vec<CertificateAuthority>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// The certificate request of a CA's newest key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CaCsr {
    /// The request in PEM.
    pub csr: String,
    pub version: u32,
}

/// The part of `wire::PutProfile` that nodes forward as one value. That type documents the fields.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutProfile {
    #[serde(default)]
    pub requesters: Vec<String>,
    #[serde(default)]
    pub dns_names: Vec<String>,
    #[serde(default)]
    pub ip_ranges: Vec<String>,
    #[serde(default)]
    pub uris: Vec<String>,
    #[serde(default)]
    pub wildcards: bool,
    pub usages: Vec<CertificateUsage>,
    pub max_ttl: Span,
}

/// What a profile allows and fixes for client certificates. In a pattern, `*` matches one or more
/// characters.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProfileSubject {
    /// Patterns of common names that need not be host names. No pattern matches a name that starts
    /// with `system:`. The profile's only usage must be `client`.
    pub common_names: Vec<String>,
    /// Patterns of email addresses, such as `*@shop.example`.
    pub emails: Vec<String>,
    /// Every certificate gets all of these as `O`, which Kubernetes reads as groups.
    pub organizations: Vec<String>,
    /// Every certificate gets all of these as `OU`.
    pub organizational_units: Vec<String>,
}

impl ProfileSubject {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Describes each entry with its attribute, such as `O=developers`.
    pub fn entries(&self) -> Vec<String> {
        let lists = [
            ("CN", &self.common_names),
            ("email", &self.emails),
            ("O", &self.organizations),
            ("OU", &self.organizational_units),
        ];
        let entries = lists.into_iter().flat_map(|(attribute, values)| {
            values.iter().map(move |value| format!("{attribute}={value}"))
        });
        entries.collect()
    }
}

impl From<model_types::SubjectRules> for ProfileSubject {
    fn from(rules: model_types::SubjectRules) -> Self {
        let model_types::SubjectRules { common_names, emails, organizations, organizational_units } =
            rules;
        Self { common_names, emails, organizations, organizational_units }
    }
}

/// Who may request which certificates from a CA.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Profile {
    pub name: String,
    /// The name of the profile's CA. Present in lists.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ca: String,
    /// Whether the caller may request a certificate under this profile, and the CA can issue one now.
    /// Present in lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_request: bool,
    pub requesters: Vec<String>,
    pub dns_names: Vec<String>,
    pub ip_ranges: Vec<String>,
    pub uris: Vec<String>,
    pub wildcards: bool,
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<CertificateUsage>))]
    pub usages: Vec<Word<CertificateUsage>>,
    pub max_ttl: Span,
    #[serde(default, skip_serializing_if = "ProfileSubject::is_empty")]
    pub subject: ProfileSubject,
    pub revision: u64,
}

/// A page of profiles.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Profiles {
    pub profiles: Vec<Profile>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A request for a certificate. Only the public key and the names are taken from `csr`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignCsr {
    /// A certificate request (PKCS#10) in PEM.
    pub csr: String,
    /// Defaults to the profile's `max_ttl`. The certificate ends no later than the CA's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
}

/// A request to certify an intermediate CA whose key is elsewhere. It can issue only for the listed
/// names, and no further CA.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignIntermediate {
    /// A certificate request (PKCS#10) in PEM. Only its public key and its subject are used.
    pub csr: String,
    /// Defaults to one year. The certificate ends no later than the CA's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// Domains of host names. `shop.example` includes its subdomains, and `.shop.example` has only those.
    #[serde(default)]
    pub dns_domains: Vec<String>,
    /// Networks, such as `10.0.0.0/8`.
    #[serde(default)]
    pub ip_ranges: Vec<String>,
    /// Hosts of URIs, such as a SPIFFE trust domain. A leading dot means the subdomains instead.
    #[serde(default)]
    pub uri_domains: Vec<String>,
    /// Email addresses, or their domains. A leading dot means the subdomains instead.
    #[serde(default)]
    pub email_domains: Vec<String>,
}

/// A new certificate. The cluster stores it only to answer a repeated request with an `Idempotency-Key`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuedCertificate {
    /// The certificate in PEM.
    pub certificate: String,
    /// Its issuers up to the root, in PEM.
    pub chain: String,
    /// The serial number in hexadecimal.
    pub serial: String,
    pub not_after: Time,
    /// Says if the lifetime was shortened to the CA's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Whether an earlier request with the same `Idempotency-Key` issued this certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replayed: bool,
}

/// A request to revoke a certificate. Set either `certificate` or `serial`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RevokeIssued {
    /// The certificate in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The serial number in hexadecimal. It may have colons, and the prefix `serial=` or `0x`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<RevocationReason>,
}

/// A revoked certificate. Revoking it again changes nothing.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RevokedCertificate {
    /// The id of the CA's key.
    pub key_id: String,
    pub serial: String,
    pub revoked_at: Time,
    pub reason: RevocationReason,
    /// Says if the certificate has expired, or if the audit log does not show that it exists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An ACME binding to create.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateAcmeBinding {
    pub name: String,
    /// The host names, or patterns of them, that the account may have. The profile must allow them.
    pub dns_names: Vec<String>,
}

/// An external account binding (RFC 8555, section 7.3.4), which admits one ACME account.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AcmeBinding {
    pub name: String,
    /// The binding's id, which ACME clients call the key identifier.
    pub kid: String,
    pub dns_names: Vec<String>,
    /// The machine as which the account appears in policies and in the audit log.
    pub principal: String,
    /// `unused`, `valid` or `deactivated`.
    pub account: String,
    pub created_at: Time,
}

/// A new ACME binding. This is the only response that contains its secret.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedAcmeBinding {
    /// The URL that the ACME client needs.
    pub directory: String,
    pub kid: String,
    /// The secret, in base64url.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub hmac_key: crate::SecretText,
}

/// A page of ACME bindings.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AcmeBindings {
    pub bindings: Vec<AcmeBinding>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// Splits a chain that a CA has returned into its certificates, each in PEM.
pub fn split_chain(chain: &str) -> impl Iterator<Item = &str> {
    chain.split_inclusive("-----END CERTIFICATE-----\n")
}
