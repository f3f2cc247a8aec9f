//! `/v1/access-keys`: the credentials with which AWS clients sign requests.

pub use model_types::AccessKeyKind;
use serde::{Deserialize, Serialize};
pub use values::AccessKey;

use crate::{SecretText, Span, Time, TokenRole};

/// An access key to create for an AWS client. Give exactly one of `roles` and `principal`.
/// For the kind `xks`, `roles` defaults to `user`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateAccessKey {
    pub name: String,
    /// Creates a machine with these roles in the namespace, as the access key's principal. The machine is
    /// deleted with its last access key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<TokenRole>>,
    /// An existing machine, or the caller's own token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// How long the access key is valid, at most `3650d`. The default is unlimited, or `1h` with `session`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// Creates temporary credentials, which have a session token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub session: bool,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub kind: AccessKeyKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::XksKeys))]
    pub keys: Option<Vec<String>>,
}

/// A new access key. Its secrets cannot be retrieved again.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedAccessKey {
    pub id: String,
    pub access_key_id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub secret_access_key: SecretText,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub session_token: Option<SecretText>,
    pub principal: String,
    /// The principal's name in key policies and in the grants of the AWS API.
    pub arn: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// For an `xks` access key, the value of `XksProxyUriPath` in AWS KMS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub xks_uri_path: Option<String>,
}

/// A page of access keys.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessKeys {
    pub access_keys: Vec<AccessKey>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
