//! The configuration of credential issuers. These types are stored, so add new variants at the end.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Span, words};

words! {
    /// The kind of credential that an issuer provides.
    #[derive(Default)]
    IssuerKind {
        /// JSON Web Tokens, for example from an OpenID Connect provider.
        #[default]
        Jwt = "jwt",
        /// Client certificates.
        Certificate = "certificate",
        /// The tokens of Kubernetes service accounts.
        Kubernetes = "kubernetes",
    }
}

words! {
    /// Whether an issuer's credentials identify people or workloads.
    SubjectType {
        /// The credentials identify people.
        User = "user",
        /// The credentials identify workloads.
        Service = "service",
    }
}

words! {
    /// The part of a certificate that names its subject.
    SubjectSource {
        /// The certificate's single URI alternative name, such as a SPIFFE ID.
        Uri = "uri",
        /// The certificate's single DNS name.
        Dns = "dns",
        /// The certificate's single email address.
        Email = "email",
        /// The certificate's single common name.
        CommonName = "cn",
        /// The certificate's full distinguished name.
        Subject = "subject",
    }
}

words! {
    /// How a JWT is signed.
    JwtAlgorithm {
        Rs256 = "RS256",
        Rs384 = "RS384",
        Rs512 = "RS512",
        Ps256 = "PS256",
        Ps384 = "PS384",
        Ps512 = "PS512",
        Es256 = "ES256",
        Es384 = "ES384",
        EdDsa = "EdDSA",
    }
}

/// The rules for validating a JWT and extracting an identity from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwtRules {
    /// The required value of the `iss` claim.
    pub url: String,
    pub audiences: BTreeSet<String>,
    pub algorithms: BTreeSet<JwtAlgorithm>,
    pub max_age: Span,
    /// The claim that names the subject. Like `groups_claim`, it is a name, a dotted path, or a
    /// JSON pointer starting with `/`.
    pub subject_claim: String,
    pub groups_claim: Option<String>,
    /// A JWT counts as multi-factor if its `amr` claim contains one of these values, or its `acr`
    /// claim is in `mfa_acr`.
    pub mfa_amr: BTreeSet<String>,
    pub mfa_acr: BTreeSet<String>,
}

/// The settings of a JWT issuer that state format 5 added.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwtOptions {
    /// Rejects a JWT without the groups claim.
    pub require_groups: bool,
    /// Patterns of the claimed groups that are kept. All are kept if it is empty.
    pub groups_filter: BTreeSet<String>,
    /// Whether an e-mail subject needs `email_verified`. `None` does not require it, but causes a warning.
    pub require_verified_email: Option<bool>,
    /// The OAuth client secret, for providers that give one to public clients. Anyone can read it
    /// through the API.
    pub client_secret: Option<String>,
}

impl JwtRules {
    /// Whether the subject is the standard claim that `email_verified` refers to.
    pub fn has_email_subject(&self) -> bool {
        Self::is_email_claim(&self.subject_claim)
    }

    /// Whether `claim` selects the standard `email` claim, by name or as a JSON pointer.
    pub fn is_email_claim(claim: &str) -> bool {
        matches!(claim, "email" | "/email")
    }
}

/// The rules for validating a client certificate and extracting an identity from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CertificateRules {
    /// The trusted root certificates, in DER.
    pub roots: Vec<Vec<u8>>,
    pub subject_from: SubjectSource,
    /// If set, the subject must be a SPIFFE ID in this trust domain.
    pub trust_domain: Option<String>,
}

/// Maps subject patterns to group names. In a pattern, `*` matches any text.
pub type GroupPatterns = BTreeMap<String, String>;

/// In a stored list of groups, marks that the JWT lacked the groups claim, so that the principal may
/// be in other groups too. No group has this name.
pub const UNKNOWN_GROUPS: &str = "";

/// A public key that verifies JWTs.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct JwtKey {
    pub kid: Option<String>,
    /// The only algorithm that this key is used with, regardless of the JWT's `alg` header.
    pub algorithm: JwtAlgorithm,
    /// RSA: the modulus, big-endian. ECDSA: the uncompressed point. Ed25519: its 32 bytes.
    pub public: Vec<u8>,
    /// The RSA public exponent. Empty for other key types.
    pub exponent: Vec<u8>,
}
