//! Read-only queries for approval rules and requests.

use model_types::{ApprovalId, Name, Scope, Time};

pub use super::people::people;
use super::request::{Approval, ApprovalVote};
use super::rule::ApprovalRule;
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key, scope_part};
use crate::machine::{Principal, Records, StateReadError};

pub fn approval_rule(
    records: &dyn Records,
    scope: &Scope,
    id: &Name,
) -> Result<Option<ApprovalRule>, StateReadError> {
    read(records, &rule_record(scope, id))
}

/// The rules of exactly this scope, ordered by id.
pub fn approval_rules(
    records: &dyn Records,
    scope: &Scope,
) -> Result<Vec<ApprovalRule>, StateReadError> {
    range(records, &rule_record(scope, ""), None, usize::MAX)
}

/// Whether the cluster or any namespace has a rule.
pub fn has_approval_rules(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(!records.scan(&[tables::APPROVAL_RULE], None, 1)?.is_empty())
}

pub fn approval(records: &dyn Records, id: ApprovalId) -> Result<Option<Approval>, StateReadError> {
    read(records, &approval_record(id))
}

/// Requests in any state, ordered by id.
pub fn approvals(
    records: &dyn Records,
    after: Option<ApprovalId>,
    limit: usize,
) -> Result<Vec<Approval>, StateReadError> {
    range(records, &[tables::APPROVAL], after.as_ref().map(|it| &it.0[..]), limit)
}

/// The ids of the requests that are open, or were executed and have not reached their expiry.
pub fn current_approvals(records: &dyn Records) -> Result<Vec<ApprovalId>, StateReadError> {
    range(records, &[tables::CURRENT_APPROVAL], None, usize::MAX)
}

/// The requester's current request with this fingerprint.
pub fn current_approval(
    records: &dyn Records,
    requester: &Principal,
    fingerprint: &[u8; 16],
) -> Result<Option<Approval>, StateReadError> {
    read(records, &current_record(requester, fingerprint))?
        .map_or(Ok(None), |id| approval(records, id))
}

/// A request's approvals, oldest first.
pub fn approval_votes(
    records: &dyn Records,
    id: ApprovalId,
) -> Result<Vec<ApprovalVote>, StateReadError> {
    range(records, &part_record(id, &[VOTE]), None, usize::MAX)
}

/// The JSON text that approvers see.
pub fn approval_description(
    records: &dyn Records,
    id: ApprovalId,
) -> Result<Vec<u8>, StateReadError> {
    Ok(range::<Vec<u8>>(records, &part_record(id, &[DESCRIPTION]), None, usize::MAX)?.concat())
}

/// Whether `principal` is a token or a machine that has expired or was revoked.
pub fn has_principal_ended(
    records: &dyn Records,
    principal: &Principal,
    now: Time,
) -> Result<bool, StateReadError> {
    Ok(match principal {
        Principal::Token(id) => crate::view::token(records, *id)?
            .is_none_or(|token| token.expires_at.is_some_and(|end| end <= now)),
        Principal::Machine(id) => crate::view::machine(records, *id)?.is_none(),
        Principal::User(..)
        | Principal::Service(..)
        | Principal::Cluster
        | Principal::Unrecognized(_) => false,
    })
}

pub(super) const VOTE: u8 = 0;
pub(super) const DESCRIPTION: u8 = 1;
pub(super) const CREDENTIALS: u8 = 2;

pub(super) fn rule_record(scope: &Scope, id: &str) -> Vec<u8> {
    record_key(tables::APPROVAL_RULE, &[&scope_part(scope), id.as_bytes()])
}

pub(super) fn approval_record(id: ApprovalId) -> Vec<u8> {
    record_key(tables::APPROVAL, &[&id.0])
}

pub(super) fn part_record(id: ApprovalId, part: &[u8]) -> Vec<u8> {
    record_key(tables::APPROVAL_PART, &[&id.0, part])
}

pub(super) fn current_record(requester: &Principal, fingerprint: &[u8]) -> Vec<u8> {
    record_key(tables::CURRENT_APPROVAL, &[requester.to_string().as_bytes(), &[0], fingerprint])
}
