//! A request that waits for approval, and the things that it acts on.

use std::net::IpAddr;

use model_types::{
    Action, ApprovalId, ApprovalState, AuthMethod, KeyName, MachineId, Name, Namespace,
    OperationId, Revision, Right, Scope, Time,
};
use serde::{Deserialize, Serialize};

use super::change::ApprovalChange;
use super::rule::ApprovalSubject;
use crate::keys::{Edit, KeyChange, LifecyclePatch};
use crate::machine::{Change, Principal, Records, StateReadError};
use crate::{AccessChange, CredentialHolder, SinkChange, view};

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
    /// Adds to `subject` the effects of this change that its permissions do not reveal. For
    /// example, setting a key's expiry also schedules its destruction.
    pub fn complete_subject(&self, subject: &mut ApprovalSubject) {
        let effects = |life: &LifecyclePatch| {
            let destroys = matches!(life.expires_at, Edit::Set(_))
                || matches!(life.material_expires_at, Edit::Set(_));
            (destroys, life.policy_only != Edit::Keep)
        };
        if let Some(token) = self.issued_token().filter(|_| !subject.uses.is_empty()) {
            return subject.namespace = Some(token.details.namespace.clone());
        }
        let (destroys, changes_access) = match self {
            Self::Key(KeyChange::CreateKeyWith(it)) => (effects(&it.life).0, false),
            Self::Key(KeyChange::AmendKey(it)) => effects(&it.life),
            Self::Key(KeyChange::SetAttributes(it)) => effects(&it.life),
            Self::Key(KeyChange::ImportMaterial(it)) => (it.imported.expires_at.is_some(), false),
            Self::Approval(ApprovalChange::PutApprovalRule(it)) => {
                return subject.changes_rules_of = Some(it.scope.clone());
            }
            Self::Approval(ApprovalChange::DeleteApprovalRule(it)) => {
                return subject.changes_rules_of = Some(it.scope.clone());
            }
            _ => return,
        };
        for (applies, right) in
            [(destroys, Right::ScheduleKeyDestruction), (changes_access, Right::PutPolicy)]
        {
            subject
                .uses
                .extend(self.scope().filter(|_| applies).map(|scope| (right.to_string(), scope)));
        }
    }

    /// The resource that this change modifies or depends on, if any.
    pub fn approval_target(&self) -> Option<ApprovalTarget> {
        Some(match self {
            // The key's name is random, so it differs between the request and its execution.
            Self::Key(KeyChange::CreateTaggedKey(_)) => return None,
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
