//! Read-only queries for join tokens and join requests.

use model_types::{NodeId, TokenId};
use trust::AdmissionGrant;

use super::record_keys as at;
use super::state::{Enrolment, Join, JoinToken};
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn join_token(
    records: &impl Records,
    id: TokenId,
) -> Result<Option<JoinToken>, StateReadError> {
    read(records, &at::join_token(id))
}

pub fn join_tokens(records: &impl Records) -> Result<Vec<JoinToken>, StateReadError> {
    table(records, tables::JOIN_TOKEN)
}

pub fn join(records: &impl Records, node: NodeId) -> Result<Option<Join>, StateReadError> {
    read(records, &at::join_request(node))
}

pub fn joins(records: &impl Records) -> Result<Vec<Join>, StateReadError> {
    table(records, tables::JOIN)
}

/// Returns the challenge and replacement details of a join request made in state format 3 or later.
pub fn enrolment(
    records: &impl Records,
    node: NodeId,
) -> Result<Option<Enrolment>, StateReadError> {
    read(records, &at::enrolment(node))
}

/// The grant of a join token, if the operators signed one.
pub fn grant(
    records: &impl Records,
    token: TokenId,
) -> Result<Option<AdmissionGrant>, StateReadError> {
    read(records, &at::grant(token))
}
