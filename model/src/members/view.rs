//! Questions about members and operators, asked of one view.

use model_types::NodeId;
use trust::OperatorsLink;

use super::place as at;
use super::state::{Member, Standing};
use crate::machine::records::{read, table};
use crate::machine::{Broken, Records, tables};

pub fn member(records: &impl Records, node: NodeId) -> Result<Option<Member>, Broken> {
    read(records, &at::member(node))
}

pub fn members(records: &impl Records) -> Result<Vec<Member>, Broken> {
    table(records, tables::MEMBER)
}

/// Those members that were not removed.
pub fn present_members(records: &impl Records) -> Result<Vec<Member>, Broken> {
    let mut members = members(records)?;
    members.retain(|member| member.standing != Standing::Removed);
    Ok(members)
}

/// How the operators changed, from the first on.
pub fn operators_links(records: &impl Records) -> Result<Vec<OperatorsLink>, Broken> {
    table(records, tables::OPERATORS)
}
