//! Sessions, the caller's identity, and revocation of externally issued credentials.

use model_types::AuthMethod;
use serde::{Deserialize, Serialize};

use super::Binding;
use crate::{Bytes64, Time, Word};

/// A new session. This is the only response that contains its token.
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

/// The identity and roles of the authenticated caller.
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
    /// The role bindings of the caller and of the caller's groups.
    pub bindings: Vec<Binding>,
}

/// Revokes all credentials and sessions that were issued to a principal before a given time.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RevokePrincipal {
    pub principal: String,
    /// Credentials issued before this time are rejected. Defaults to now. An existing cutoff can
    /// only be moved earlier while it is still in the future, and only by a caller who may create
    /// cluster-wide role bindings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Time>,
}

/// Revokes one JWT or certificate, and all sessions created from it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefuseCredential {
    /// The SHA-256 hash of the JWT text or of the DER certificate, in hexadecimal.
    pub sha256: String,
    /// When the revoked JWT or certificate itself expires.
    pub until: Time,
}
