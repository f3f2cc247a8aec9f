//! `/v1/auth`: logins, the caller's identity, and revocation of externally issued credentials.

use std::collections::BTreeMap;

use model_types::AuthMethod;
use serde::{Deserialize, Serialize};

use crate::{Binding, Bytes64, LoginMethod, SecretText, Span, Time, Word};

/// A credential to exchange for a session.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Login {
    pub method: LoginMethod,
    /// If set, the credential must come from the issuer with this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<String>,
    /// If set, the secret must belong to the machine with this name or id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// Shortens the session's lifetime to this duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// A raw public key. If set, the session token is encrypted to this key and returned in the
    /// `sealed` field instead of the `token` field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("method", &self.method).finish_non_exhaustive()
    }
}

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
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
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
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefuseCredential {
    /// The SHA-256 hash of the JWT text or of the DER certificate, in hexadecimal.
    pub sha256: String,
    /// When the revoked JWT or certificate itself expires.
    pub until: Time,
}

/// A code with which a browser signs in to the console as the caller. It works once, for five minutes.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignInLink {
    /// The secret for `/ui/link?code=`, or for a login with the method `link`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub code: Option<SecretText>,
    pub expires_at: Time,
}

/// The policy actions that the caller may perform. A policy that depends on a request's `aad` or other
/// fields can still decide differently.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Permissions {
    pub principal: String,
    /// The name of the caller's token or machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The actions on the whole cluster.
    pub cluster: Vec<String>,
    /// The actions on the namespace of the request.
    pub namespace: Vec<String>,
    /// The actions on the key that the request names.
    pub key: Vec<String>,
    /// For each namespace, which of `list_keys`, `create_key`, `list_tokens`, `list_bindings` and
    /// `read_audit` the caller may perform there. Namespaces with none of them are left out.
    pub namespaces: BTreeMap<String, Vec<String>>,
}

/// Principals such as `token:<id>` or `machine:<id>`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Principals {
    pub principals: Vec<String>,
}

/// The names of tokens and machines, by principal. Those that were revoked, or that the caller may
/// not see, are left out.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PrincipalNames {
    pub names: BTreeMap<String, String>,
    /// The namespace of each principal in `names`.
    pub namespaces: BTreeMap<String, String>,
}
