//! Read-only queries for members and operators.

use model_types::NodeId;
use trust::OperatorsLink;

use super::record_keys as at;
use super::state::{Member, MembershipState};
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn member(records: &impl Records, node: NodeId) -> Result<Option<Member>, StateReadError> {
    read(records, &at::member(node))
}

pub fn members(records: &impl Records) -> Result<Vec<Member>, StateReadError> {
    table(records, tables::MEMBER)
}

/// Returns the members that have not been removed.
pub fn present_members(records: &impl Records) -> Result<Vec<Member>, StateReadError> {
    let mut members = members(records)?;
    members.retain(|member| member.standing != MembershipState::Removed);
    Ok(members)
}

/// Returns the signed history of changes to the operator set, oldest first.
pub fn operators_links(records: &impl Records) -> Result<Vec<OperatorsLink>, StateReadError> {
    table(records, tables::OPERATORS)
}
