//! The messages about registered client certificates.

use model_types::TokenRole;
use serde::{Deserialize, Serialize};
use values::{Span, Time, Word};

/// Registers a client certificate for either `roles` or `principal`. Without `certificate` and
/// `csr`, the cluster generates the key pair.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RegisterCertificate {
    pub name: String,
    pub roles: Option<Vec<TokenRole>>,
    pub principal: Option<String>,
    pub ttl: Option<Span>,
    pub certificate: Option<String>,
    pub csr: Option<String>,
}

/// A registered client certificate.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ClientCertificate {
    pub id: String,
    pub name: String,
    pub principal: String,
    pub roles: Vec<Word<TokenRole>>,
    pub fingerprint: String,
    pub created_at: Time,
    pub not_after: Time,
    pub expires_at: Option<Time>,
}

/// The result of a registration.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RegisteredCertificate {
    pub id: String,
    pub certificate: String,
    pub principal: String,
    pub not_after: Time,
}
