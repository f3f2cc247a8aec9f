//! Cedar policies, and tests of draft policies.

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
    /// Where the policy applies: `cluster`, `namespace:<name>` or `key:<namespace>/<name>`.
    pub scope: String,
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Whether the running server version cannot parse this stored policy. If so, requests in the
    /// policy's scope are denied, except those that revoke access or change policies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreadable: bool,
    pub revision: u64,
    /// Warnings about parts of the policy that match nothing, or whose `forbid` can be bypassed
    /// through another action. Omitted in lists of policies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<PolicyError>,
}

/// A problem in the text of a policy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicyError {
    /// The byte offset of the problem in the policy text.
    pub offset: u32,
    pub message: String,
}

/// The Cedar schema that policies are validated against, and the built-in roles.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicySchema {
    /// The schema in Cedar's schema language.
    pub schema: String,
    /// The built-in roles, as Cedar policy templates.
    pub roles: String,
}

/// Draft policy changes to evaluate against requests in the audit log. Nothing is stored.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TestPolicy {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub put: Vec<DraftPolicy>,
    /// The ids of policies to treat as deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<String>,
    /// How many of the most recent requests to evaluate. Defaults to 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<u32>,
    /// Ignore requests made before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

/// A policy that is evaluated in a test but not stored.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DraftPolicy {
    pub id: String,
    pub text: String,
}

/// Compares the decisions of the current and the draft policies on recorded requests.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PolicyTest {
    pub decided: u32,
    pub changed: u32,
    /// The number of requests that cannot be evaluated, because a policy reads data that audit
    /// records lack, such as `aad`.
    pub undecidable: u32,
    /// The first 100 recorded requests that the draft policies would decide differently from the
    /// current policies.
    pub examples: Vec<ChangedCall>,
}

/// A recorded request that the draft policies would decide differently.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChangedCall {
    /// The index of the request's record in the audit log.
    pub position: u64,
    pub principal: String,
    pub action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The decision under the current policies: `allow` or `deny`.
    pub before: String,
    pub after: String,
    /// The policies and roles that would allow or deny this request if the draft policies were
    /// applied.
    pub by: Vec<String>,
}
