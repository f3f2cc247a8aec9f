//! A request that waits for approval, and the things that it acts on.

use std::net::IpAddr;

use model_types::{
    Action, ApprovalId, ApprovalState, AuthMethod, KeyName, MachineId, Name, Namespace,
    OperationId, Revision, Scope, Time,
};
use serde::{Deserialize, Serialize};

use super::change::ApprovalChange;
use super::rule::ApprovalSubject;
use crate::keys::KeyChange;
use crate::machine::{Change, Principal, Records, StateReadError};
use crate::{AccessChange, ChangeEffects, CredentialHolder, PolicyChange, SinkChange, view};

/// The part of a request for approval that never changes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApprovalRequest {
    pub id: ApprovalId,
    pub action: Action,
    pub requester: Principal,
    pub subject: ApprovalSubject,
    /// What the request acts on, with the revisions that approvers decide about.
    pub targets: Vec<(ApprovalTarget, Revision)>,
    /// A keyed hash of the whole request, including its secret fields.
    pub fingerprint: [u8; 16],
    /// A hash of what approvers see. They send it back with their decision.
    pub hash: [u8; 32],
    /// How many approvals were needed when the request was made.
    pub needed: u8,
    pub created_at: Time,
    pub expires_at: Time,
}

/// A request for approval and its outcome. Its description and its votes are separate records.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Approval {
    pub request: ApprovalRequest,
    pub closed: Option<ApprovalOutcome>,
}

/// How a request was executed, rejected or cancelled.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApprovalOutcome {
    pub state: ApprovalState,
    pub by: Principal,
    pub at: Time,
    pub operation: OperationId,
    pub comment: String,
}

/// One approval, with what is needed to check later that the approver may still give it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApprovalVote {
    pub principal: Principal,
    pub groups: Vec<String>,
    pub method: AuthMethod,
    pub mfa: bool,
    pub source: Option<IpAddr>,
    pub at: Time,
    pub comment: String,
}

/// A resource that must not change between a request and its execution.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum ApprovalTarget {
    Key(Namespace, KeyName),
    Policy(Scope, Name),
    /// The permissions of a machine.
    Machine(MachineId),
    Issuer(Name),
    Sink(String),
    Rule(Scope, Name),
}

impl ApprovalTarget {
    /// Whether this is a key that is named by its id. Unless the key exists, the name is random,
    /// and differs between a request and its execution.
    pub fn has_generated_name(&self) -> bool {
        matches!(self, Self::Key(_, name) if model_types::KeyId::parse_any(name).is_some())
    }

    /// The target's current revision, or zero if it does not exist.
    pub fn revision(&self, records: &dyn Records) -> Result<Revision, StateReadError> {
        let revision = match self {
            Self::Key(namespace, name) => {
                view::key(records, namespace, name)?.map(|it| it.revision)
            }
            Self::Policy(scope, id) => view::policy(records, scope, id)?.map(|it| it.revision),
            Self::Machine(id) => Some(view::account(records, &Principal::Machine(*id))?.revision),
            Self::Issuer(name) => view::issuer(records, name)?.map(|it| it.configured),
            Self::Sink(id) => view::sink(records, id)?.map(|it| it.revision),
            Self::Rule(scope, id) => view::approval_rule(records, scope, id)?.map(|it| it.revision),
        };
        Ok(revision.unwrap_or_default())
    }
}

impl Approval {
    pub fn is_open(&self, now: Time) -> bool {
        self.closed.is_none() && now < self.request.expires_at
    }

    pub fn has_unchanged_targets(&self, records: &dyn Records) -> Result<bool, StateReadError> {
        for (target, revision) in &self.request.targets {
            if target.revision(records)? != *revision {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the permission and the scope say all about other changes"
)]
impl Change {
    /// Adds the change's `effects` to `subject`, so that approval rules cover them too.
    pub fn complete_subject(&self, subject: &mut ApprovalSubject, effects: &ChangeEffects) {
        // The route that issues a token may be cluster-wide although its roles are not.
        if let Some(token) = self.issued_token() {
            subject.namespace = Some(token.details.namespace.clone());
            subject.uses.clear();
        }
        subject.changes_rules_of = match self {
            Self::Approval(ApprovalChange::PutApprovalRule(it)) => Some(it.scope.clone()),
            Self::Approval(ApprovalChange::DeleteApprovalRule(it)) => Some(it.scope.clone()),
            _ => None,
        };
        for (scope, effect) in &effects.effects {
            if let Some(right) = effect.direct_right().filter(|_| effect.can_need_approval()) {
                let used = (right.to_string(), scope.clone());
                if !subject.uses.contains(&used) {
                    subject.uses.push(used);
                }
            }
        }
    }

    /// What approvers see of this change if it came through KMIP, Vault's API or the AWS API.
    pub fn approval_details(&self) -> Vec<(String, String)> {
        let mut details = self.audit_details();
        let texts = self.sensitive_fields().into_iter();
        details.extend(texts.map(|(name, text)| (name, text.to_owned())));
        let document = match self {
            Self::Access(AccessChange::PutGrant(grant)) => {
                details.extend(grant.0.approval_details());
                None
            }
            Self::Policy(PolicyChange::PutPolicyDocument(put)) => Some(&put.document),
            Self::Key(KeyChange::CreateTaggedKey(new)) => new.policy.as_ref(),
            _ => None,
        };
        if let Some(document) = document {
            // Show the AWS policy that the caller wrote, instead of its translation to Cedar.
            details.retain(|(name, _)| name != "text");
            details.push(("document".into(), document.text.clone()));
        }
        details
    }

    /// The resource that this change modifies or depends on, if any.
    pub fn approval_target(&self) -> Option<ApprovalTarget> {
        Some(match self {
            Self::Key(change) => ApprovalTarget::Key(
                change.affected_key().0.clone(),
                change.affected_key().1.clone(),
            ),
            Self::Policy(change) => ApprovalTarget::Policy(
                change.scope_and_id().0.clone(),
                change.scope_and_id().1.clone(),
            ),
            Self::Issuer(change) => ApprovalTarget::Issuer(change.name().clone()),
            Self::Access(AccessChange::CreateSecret(it)) => ApprovalTarget::Machine(it.machine),
            Self::Access(AccessChange::CreateAccessKey(it)) => match it.holder {
                CredentialHolder::Existing(Principal::Machine(id)) => ApprovalTarget::Machine(id),
                _ => return None,
            },
            Self::Access(AccessChange::CreateXksAccessKey(it)) => match it.key.holder {
                CredentialHolder::Existing(Principal::Machine(id)) => ApprovalTarget::Machine(id),
                _ => return None,
            },
            Self::Access(AccessChange::RegisterCertificate(it)) => match it.holder {
                CredentialHolder::Existing(Principal::Machine(id)) => ApprovalTarget::Machine(id),
                _ => return None,
            },
            // A new sink's id may be random, so it differs between the request and its execution.
            Self::Sink(SinkChange::PutSink(it)) if it.replaces.is_some() => {
                ApprovalTarget::Sink(it.id.clone())
            }
            Self::Sink(SinkChange::DeleteSink(it)) => ApprovalTarget::Sink(it.id.clone()),
            Self::Approval(ApprovalChange::PutApprovalRule(it)) => {
                ApprovalTarget::Rule(it.scope.clone(), it.rule.id.clone())
            }
            Self::Approval(ApprovalChange::DeleteApprovalRule(it)) => {
                ApprovalTarget::Rule(it.scope.clone(), it.id.clone())
            }
            _ => return None,
        })
    }
}
