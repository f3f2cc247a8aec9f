//! `/v1/auth`: sessions, and who a caller is. And the revocation of what others have issued.

use model_types::{AuthMethod, words};
use serde::{Deserialize, Serialize};

use crate::{Binding, Bytes64, Span, Time, Word};

words! {
    /// What a login shows.
    LoginMethod {
        /// `jwt`.
        Jwt = "jwt",
        /// `jwt`, which is the token of a service account.
        Kubernetes = "kubernetes",
        /// `secret`.
        Machine = "machine",
        /// The client certificate of the connection.
        Certificate = "certificate",
    }
}

/// A credential to exchange for a session.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Login {
    pub method: LoginMethod,
    /// The name of the issuer that must vouch for it; any when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<String>,
    /// The name or the id of the machine that the secret must belong to; any when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// A shorter life than the session would have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// A raw public key. The answer has `sealed` in place of `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("method", &self.method).finish_non_exhaustive()
    }
}

/// A new session. This is the only answer that contains its token.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Session {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
    pub expires_at: Time,
    pub principal: String,
    pub groups: Vec<String>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Who the caller is.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Caller {
    pub principal: String,
    #[cfg_attr(feature = "openapi", schema(value_type = AuthMethod))]
    pub method: Word<AuthMethod>,
    pub mfa: bool,
    pub groups: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Its own, and those of its groups.
    pub bindings: Vec<Binding>,
}

/// Ends all credentials and sessions that a principal got before a time.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RevokePrincipal {
    pub principal: String,
    /// The present when absent. It never moves back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Time>,
}

/// Ends one JWT or certificate, and the sessions that were made from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefuseCredential {
    /// In hexadecimal: of the text of the JWT, or of the certificate in DER.
    pub sha256: String,
    /// When it ends by itself.
    pub until: Time,
}
