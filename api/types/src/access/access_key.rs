//! `/v1/access-keys`: the credentials with which AWS clients sign requests.

pub use model_types::AccessKeyKind;
use serde::{Deserialize, Serialize};
pub use values::{AccessKey, CreateAccessKey};

use crate::{Extended, Extension, SecretText, Time};

impl Extension for AccessKeyKind {
    const FIELD: &'static str = "kind";
}

/// The only keys that an `xks` access key may use, by name or id. Names are resolved to ids at once.
/// By default, it may use every key that its principal may.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct XksKeys(pub Option<Vec<String>>);

impl Extension for XksKeys {
    const FIELD: &'static str = "keys";
}

/// [`CreateAccessKey`] with the fields `kind` and `keys`.
pub type CreateAccessKeyOfKind = Extended<Extended<CreateAccessKey, AccessKeyKind>, XksKeys>;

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
