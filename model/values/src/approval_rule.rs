//! Approval rules, as the API takes and returns them.

use model_types::{AuthMethod, TokenRole};
use serde::{Deserialize, Serialize};

use crate::Span;

/// Makes operations wait for the approval of other people.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PutApprovalRule {
    /// Policy actions or groups of them. Each also covers the other actions that have its effect.
    pub operations: Vec<String>,
    /// How many people besides the requester must approve.
    pub approvals: u32,
    #[serde(default)]
    pub from: Approvers,
    /// How long a request can be approved and executed. Defaults to 24 hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_after: Option<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<Exemption>,
}

/// Who may approve. Without `group` and `role`, everyone with the permission `approve` may.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Approvers {
    /// A group, as `<issuer>/<name>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<TokenRole>,
    /// How approvers must have authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<AuthMethod>,
    /// Whether approvers must have used multi-factor authentication.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mfa: bool,
}

/// Lets a program act on some keys without approval.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Exemption {
    pub principal: String,
    /// Key names. A rule of the cluster names keys outside `default` as `<namespace>/<name>`.
    pub keys: Vec<String>,
}

/// A stored approval rule.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApprovalRule {
    pub id: String,
    /// `cluster` or `namespace:<name>`.
    pub scope: String,
    pub operations: Vec<String>,
    /// The policy actions that `operations` covers.
    pub covers: Vec<String>,
    pub approvals: u32,
    pub from: Approvers,
    pub expires_after: Span,
    pub exempt: Vec<Exemption>,
    /// Has a warning if too few people have a role that can approve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    pub revision: u64,
}
