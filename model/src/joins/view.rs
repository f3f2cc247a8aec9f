//! Read-only queries for join tokens and join requests.

use model_types::{NodeId, TokenId};
use trust::AdmissionGrant;

use super::record_keys as at;
use super::state::{Enrolment, Join, JoinToken};
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn join_token(records: &dyn Records, id: TokenId) -> Result<Option<JoinToken>, StateReadError> {
    read(records, &at::join_token(id))
}

pub fn join_tokens(records: &dyn Records) -> Result<Vec<JoinToken>, StateReadError> {
    table(records, tables::JOIN_TOKEN)
}

pub fn join(records: &dyn Records, node: NodeId) -> Result<Option<Join>, StateReadError> {
    read(records, &at::join_request(node))
}

pub fn joins(records: &dyn Records) -> Result<Vec<Join>, StateReadError> {
    table(records, tables::JOIN)
}

/// Returns which member verified a joining node's HSM key, and which member the node replaces, if
/// any. Only join requests made in state format 3 or later have this record.
pub fn enrolment(records: &dyn Records, node: NodeId) -> Result<Option<Enrolment>, StateReadError> {
    read(records, &at::enrolment(node))
}

/// Returns the admission grant attached to a join token, if any: the operators' signed advance
/// approval of nodes that join with that token.
pub fn grant(
    records: &dyn Records,
    token: TokenId,
) -> Result<Option<AdmissionGrant>, StateReadError> {
    read(records, &at::grant(token))
}
