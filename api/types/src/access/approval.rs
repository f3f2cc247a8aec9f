//! `/v1/approvals` and `/v1/approval-rules`: requests that wait for other people, and the rules for that.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
pub use values::{ApprovalKeyUse, ApprovalParameter, RecentKeyUse, RecentKeyUser};

use crate::{ApprovalRule, ApprovalState, Time, Word};

/// The approval rules of the cluster or of one namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApprovalRules {
    pub approval_rules: Vec<ApprovalRule>,
}

/// A request that needs approval.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[expect(clippy::struct_excessive_bools, reason = "each says whether one call is allowed")]
pub struct Approval {
    pub id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = ApprovalState))]
    pub state: Word<ApprovalState>,
    /// The action, as the audit log names it.
    pub operation: String,
    /// Absent for a request about the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The keys that the request acts on.
    pub keys: Vec<String>,
    pub request: StoredRequest,
    /// Approvers send this back with their decision.
    pub hash: String,
    pub requester: String,
    pub needed: u32,
    pub have: u32,
    pub approvals: Vec<ApprovalDecision>,
    pub created_at: Time,
    pub expires_at: Time,
    /// Who executed, rejected or cancelled the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<ApprovalDecision>,
    /// The target has changed since, so the request can be neither approved nor executed.
    pub target_changed: bool,
    /// Whether the caller can approve the request now.
    pub may_approve: bool,
    /// Whether the caller can reject the request now. This is also how you take back your approval.
    #[serde(default)]
    pub may_reject: bool,
    /// Whether the caller can cancel the request now.
    #[serde(default)]
    pub may_cancel: bool,
    /// Whether the caller made the request, and it has its approvals and an unchanged target.
    #[serde(default)]
    pub may_execute: bool,
    /// Whether the caller has given an approval that counts, possibly with another credential.
    #[serde(default)]
    pub has_approved: bool,
    /// What the request does, in words that the cluster derives from `request`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// Every parameter of `request`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parameters: Vec<ApprovalParameter>,
    /// The present fields of the policy, approval rule or profile that the request replaces or
    /// deletes, or the role bindings of the token that it replaces. Present only when you read a single
    /// open request, and may decide it or read the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub current: Vec<ApprovalParameter>,
    /// The requester's own explanation. The cluster does not verify it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The use of those of `keys` that the caller may read. Present only when you read a single open
    /// request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_use: Vec<ApprovalKeyUse>,
}

impl Approval {
    /// The state to show to people: `outdated` if the target has changed, and otherwise `state`.
    pub fn status(&self) -> String {
        if self.target_changed { "outdated".into() } else { self.state.to_string() }
    }

    /// The tokens and machines that this response mentions, for looking up their names.
    pub fn principals(&self) -> impl Iterator<Item = &str> {
        let deciders = self.approvals.iter().chain(&self.closed).map(|vote| &vote.principal);
        let users =
            self.key_use.iter().flat_map(|key| &key.recent).flat_map(|recent| &recent.users);
        std::iter::once(&self.requester)
            .chain(deciders)
            .chain(users.map(|user| &user.principal))
            .chain(self.parameters.iter().map(|parameter| &parameter.value))
            .map(String::as_str)
            .filter(|text| text.starts_with("token:") || text.starts_with("machine:"))
    }

    /// Whether executing the request returns key material or a credential.
    pub fn returns_secret(&self) -> bool {
        self.operation.parse().is_ok_and(model_types::Action::returns_secret)
    }
}

/// A request as its requester sent it. A KMIP request has only `details`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Value>,
    /// The fields of `body` that are not stored, as JSON pointers. The requester must send them again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secret_fields: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
}

/// Somebody's decision about a request.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApprovalDecision {
    pub principal: String,
    pub at: Time,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
    /// False if an approver has since been revoked, or no longer matches the rule.
    pub counts: bool,
}

/// A page of requests, newest first. A page can be short even though `next_page_token` is present.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Approvals {
    pub approvals: Vec<Approval>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// Approves or rejects a request.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DecideApproval {
    /// The `hash` of the request as you have read it.
    pub hash: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
}

/// The request that an `approval_required` error has stored.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PendingApproval {
    pub id: String,
    pub hash: String,
    pub needed: u32,
    pub have: u32,
    pub expires_at: Time,
}

/// The body of a stored operation, or of its response. To execute a request that has `secret_fields`,
/// send those fields where its body had them.
#[derive(Clone, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OperationBody(pub BTreeMap<String, Value>);

impl std::fmt::Debug for OperationBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("OperationBody").finish_non_exhaustive()
    }
}
