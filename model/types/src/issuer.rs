//! What the cluster knows of somebody who vouches for callers. All of it is stored: new variants come last.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Span, words};

words! {
    /// What an issuer issues.
    IssuerKind {
        /// JSON Web Tokens, as an OpenID Connect provider makes them.
        Jwt = "jwt",
        /// Client certificates.
        Certificate = "certificate",
        /// The tokens of Kubernetes service accounts.
        Kubernetes = "kubernetes",
    }
}

words! {
    /// Who the subjects of an issuer are.
    SubjectType {
        /// People.
        User = "user",
        /// Workloads.
        Service = "service",
    }
}

words! {
    /// The part of a certificate that names its subject.
    SubjectSource {
        /// Its only URI among the alternative names, such as a SPIFFE ID.
        Uri = "uri",
        /// Its only DNS name.
        Dns = "dns",
        /// Its only e-mail address.
        Email = "email",
        /// Its only common name.
        CommonName = "cn",
        /// Its whole distinguished name.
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

/// What a JWT must say, and what is read from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwtRules {
    /// Its `iss`.
    pub url: String,
    pub audiences: BTreeSet<String>,
    pub algorithms: BTreeSet<JwtAlgorithm>,
    pub max_age: Span,
    /// A name, a path with dots, or a JSON pointer if it begins with `/`; here and below.
    pub subject_claim: String,
    pub groups_claim: Option<String>,
    /// Any of these in `amr`, or as `acr`, means a second factor.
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
    /// For providers that give public clients a secret. It is published.
    pub client_secret: Option<String>,
}

impl JwtRules {
    /// Whether the subject is the standard claim that `email_verified` refers to.
    pub fn has_email_subject(&self) -> bool {
        matches!(&*self.subject_claim, "email" | "/email")
    }
}

/// What a client certificate must be, and what is read from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CertificateRules {
    /// In DER.
    pub roots: Vec<Vec<u8>>,
    pub subject_from: SubjectSource,
    /// With it the subject is a SPIFFE ID of this domain.
    pub trust_domain: Option<String>,
}

/// From a pattern, in which `*` stands for any text, to the group of the subjects that match it.
pub type GroupPatterns = BTreeMap<String, String>;

/// A public key that signs JWTs.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct JwtKey {
    pub kid: Option<String>,
    /// The only one that it is good for, whatever the header of a JWT says.
    pub algorithm: JwtAlgorithm,
    /// RSA: the modulus, big-endian. ECDSA: the uncompressed point. Ed25519: its 32 bytes.
    pub public: Vec<u8>,
    /// Of RSA, else empty.
    pub exponent: Vec<u8>,
}
