//! Policies in Cedar: `/v1/policies`, `/v1/cluster/policies` and `/v1/keys/{name}/policies`.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A policy to create or to replace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PutPolicy {
    /// One or more `permit` and `forbid` statements in Cedar.
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
}

/// A policy of the cluster, of a namespace or of a key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Policy {
    pub id: String,
    /// `cluster`, `namespace:<name>` or `key:<namespace>/<name>`.
    pub scope: String,
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// This version can not read it. Its scope permits only revoking, and changing policies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreadable: bool,
    pub revision: u64,
    /// Parts of the text that match nothing, or that leave another way to a forbidden result open.
    /// Lists of policies omit them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<PolicyError>,
}

/// A page of policies.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Policies {
    pub policies: Vec<Policy>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// What is wrong with the text of a policy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicyError {
    /// In bytes from its beginning.
    pub offset: u32,
    pub message: String,
}

/// What policies are validated against.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicySchema {
    /// In Cedar's schema language.
    pub schema: String,
    /// The built-in roles, as templates.
    pub roles: String,
}

/// Changes of policies to try on calls that the audit log has recorded. Nothing is changed.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TestPolicy {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub put: Vec<DraftPolicy>,
    /// Ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<String>,
    /// The newest calls to decide again; 1,000 when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<u32>,
    /// No call before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

/// A policy that is only tried.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DraftPolicy {
    pub id: String,
    pub text: String,
}

/// How recorded calls are decided today, and how they would be.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicyTest {
    pub decided: u32,
    pub changed: u32,
    /// A policy depends on what no record has, such as `aad`.
    pub undecidable: u32,
    /// The first 100 that change.
    pub examples: Vec<ChangedCall>,
}

/// A recorded call that would be decided otherwise.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChangedCall {
    /// Its leaf in the audit log.
    pub position: u64,
    pub principal: String,
    pub action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// `allow` or `deny`.
    pub before: String,
    pub after: String,
    /// The policies and roles that would decide.
    pub by: Vec<String>,
}
