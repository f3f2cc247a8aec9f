//! Commands that change approval rules and requests. Executing a request has no command of its own: the
//! command that it permits marks it as executed.

use model_types::{ApprovalId, ApprovalState, Name, Namespace, Revision, Scope};
use serde::{Deserialize, Serialize};

use super::request::{ApprovalRequest, ApprovalVote};
use super::rule::ApprovalRule;
use crate::PutOutcome;
use crate::machine::changes;
use crate::machine::details::{Details, list, non_empty_list, span, text};

changes! {
    /// A change to an approval rule, or to a request that needs approval.
    ApprovalChange(change) {
        PutApprovalRule -> PutOutcome, since 5, reserve false, text true, sensitive [];
        DeleteApprovalRule -> (), since 5, reserve true, text false, sensitive [];
        RequestApproval -> (), since change.request.since_format(), reserve true, text false, sensitive [];
        CastVote -> (), since 5, reserve true, text false, sensitive [];
        CloseApproval -> (), since 5, reserve true, text false, sensitive [];
        RedactApproval -> (), since 8, reserve true, text false, sensitive [];
    }
}

/// Creates or replaces a rule.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PutApprovalRule {
    pub scope: Scope,
    pub rule: ApprovalRule,
    pub expected: Option<Revision>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteApprovalRule {
    pub scope: Scope,
    pub id: Name,
    pub expected: Option<Revision>,
}

/// Stores a request. An earlier equal request by the same requester is closed if its target has
/// changed since.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RequestApproval {
    pub request: ApprovalRequest,
    /// What approvers see, as JSON without secret fields.
    pub description: String,
}

/// Adds one person's approval to a request.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CastVote {
    pub id: ApprovalId,
    pub namespace: Option<Namespace>,
    pub vote: ApprovalVote,
}

/// Rejects or cancels a request.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CloseApproval {
    pub id: ApprovalId,
    pub namespace: Option<Namespace>,
    pub state: ApprovalState,
    pub comment: String,
}

/// Replaces a description in which an earlier release left a secret.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RedactApproval {
    pub id: ApprovalId,
    pub description: String,
}

impl ApprovalChange {
    /// The namespace whose auditors must see this change.
    pub(crate) fn namespace(&self) -> Option<&Namespace> {
        match self {
            Self::PutApprovalRule(it) => it.scope.namespace(),
            Self::DeleteApprovalRule(it) => it.scope.namespace(),
            Self::RequestApproval(it) => it.request.subject.namespace.as_ref(),
            Self::CastVote(it) => it.namespace.as_ref(),
            Self::CloseApproval(it) => it.namespace.as_ref(),
            Self::RedactApproval(_) => None,
        }
    }

    pub(crate) fn details(&self) -> Details {
        let comment = |it: &str| ("comment", text(it).filter(|it| !it.is_empty()));
        match self {
            Self::PutApprovalRule(it) => {
                let ApprovalRule { id, operations, quorum, exempt, .. } = &it.rule;
                let exempt = exempt.iter().flat_map(|(principal, keys)| {
                    keys.iter().map(move |key| format!("{principal}@{key}"))
                });
                vec![
                    ("rule", text(id)),
                    ("scope", text(&it.scope)),
                    ("operations", list(operations)),
                    ("approvals", text(quorum.approvals)),
                    ("from.group", quorum.group.clone()),
                    ("from.role", quorum.role.and_then(text)),
                    ("from.method", quorum.method.and_then(text)),
                    ("from.mfa", text(true).filter(|_| quorum.mfa)),
                    ("expires_after", span(Some(quorum.expires_after))),
                    ("exempt", non_empty_list(exempt)),
                ]
            }
            Self::DeleteApprovalRule(it) => {
                vec![("rule", text(&it.id)), ("scope", text(&it.scope))]
            }
            Self::RequestApproval(it) => vec![
                ("approval", text(it.request.id)),
                ("operation", text(it.request.action.audit_name())),
                ("hash", text(hex::encode(it.request.hash))),
                ("needed", text(it.request.needed)),
            ],
            Self::CastVote(it) => vec![("approval", text(it.id)), comment(&it.vote.comment)],
            Self::CloseApproval(it) => vec![("approval", text(it.id)), comment(&it.comment)],
            Self::RedactApproval(it) => vec![("approval", text(it.id))],
        }
    }
}
