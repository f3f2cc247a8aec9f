//! What a login brings.

use model_types::Span;
use pipeline::Credential;
use serde::{Deserialize, Serialize};
use values::LoginMethod;
use zeroize::Zeroizing;

/// What a login shows, and what it asks for.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Shown {
    pub method: LoginMethod,
    /// A JWT or a secret. A certificate comes with the request.
    pub text: Zeroizing<String>,
    /// The issuer or the machine that it must be of.
    pub of: Option<String>,
    pub ttl: Option<Span>,
}

impl Shown {
    /// `None` for a certificate.
    pub fn credential(&self) -> Option<Credential> {
        match self.method {
            LoginMethod::Jwt | LoginMethod::Kubernetes => {
                Some(Credential::bearer(self.text.as_bytes()))
            }
            LoginMethod::Machine => Some(Credential::secret(self.text.as_bytes())),
            LoginMethod::Certificate => None,
        }
    }
}

impl std::fmt::Debug for Shown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shown").field("method", &self.method).finish_non_exhaustive()
    }
}
