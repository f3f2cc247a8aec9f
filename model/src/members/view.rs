//! Read-only queries for members and operators.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{Name, NodeId, NodeLabel, Time};
use trust::OperatorsLink;

pub use super::purges::{
    destruction_revision, key_purges, last_purge, purge_state, requested_purge,
};
use super::record_keys as at;
use super::state::{Member, MembershipState};
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn member(records: &dyn Records, node: NodeId) -> Result<Option<Member>, StateReadError> {
    read(records, &at::member(node))
}

/// Returns how messages refer to a joining, current or removed node. A read error only omits the
/// name, so that it cannot hide the problem that the message reports.
pub fn node_label(records: &dyn Records, id: NodeId) -> NodeLabel {
    let joining = || Some(crate::view::join(records, id).ok()??.statement.name);
    let name = member(records, id).ok().flatten().map(|member| member.name).or_else(joining);
    NodeLabel { id, name }
}

pub fn members(records: &dyn Records) -> Result<Vec<Member>, StateReadError> {
    table(records, tables::MEMBER)
}

/// Returns the members that have not been removed.
pub fn present_members(records: &dyn Records) -> Result<Vec<Member>, StateReadError> {
    let mut members = members(records)?;
    members.retain(|member| member.standing != MembershipState::Removed);
    Ok(members)
}

/// Returns the members of which a majority must cosign an audit checkpoint. From state format 6 on,
/// standbys are not among them, so that losing their region does not stop the checkpoints.
pub fn cosigners(records: &dyn Records) -> Result<Vec<Member>, StateReadError> {
    let mut members = present_members(records)?;
    if crate::view::cluster(records)?.is_some_and(|cluster| cluster.format >= crate::FORMAT_6) {
        members.retain(Member::has_vote);
    }
    Ok(members)
}

/// Returns, for each standby, a time up to which it has every acknowledged change.
pub fn standby_progress(records: &dyn Records) -> Result<BTreeMap<NodeId, Time>, StateReadError> {
    Ok(read(records, &at::standby_progress())?.unwrap_or_default())
}

/// Returns the signed history of changes to the operator set, oldest first.
pub fn operators_links(records: &dyn Records) -> Result<Vec<OperatorsLink>, StateReadError> {
    table(records, tables::OPERATORS)
}

/// Returns the names of operator keys, which may include keys that have been replaced.
pub fn operator_names(records: &dyn Records) -> Result<BTreeMap<[u8; 32], Name>, StateReadError> {
    Ok(read(records, &at::operator_names())?.unwrap_or_default())
}

/// Returns the audit details that say which operators signed. One without a name is shown as the start of
/// their key.
pub fn signer_details(
    records: &dyn Records,
    keys: &BTreeSet<[u8; 32]>,
) -> Result<Vec<(String, String)>, StateReadError> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let names = operator_names(records)?;
    let name =
        |key: &[u8; 32]| names.get(key).map_or_else(|| hex::encode(&key[..8]), ToString::to_string);
    Ok(vec![
        ("signers".into(), keys.iter().map(name).collect::<Vec<_>>().join(",")),
        ("signer_keys".into(), keys.iter().map(hex::encode).collect::<Vec<_>>().join(",")),
    ])
}
