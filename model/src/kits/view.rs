//! Read-only queries for recovery kits.

use std::collections::BTreeMap;

use model_types::{Epoch, KitId};
use trust::{KitStatement, MemberStatement};

use super::record_keys as at;
use super::state::Kit;
use crate::machine::records::{FULL_SCAN_LIMIT, parse, read, table};
use crate::machine::{Records, StateReadError, tables};

/// Returns all registered recovery kits.
pub fn kits(records: &dyn Records) -> Result<Vec<Kit>, StateReadError> {
    table(records, tables::KIT)
}

/// Returns the kits whose key is in a member's HSM. A spare HSM becomes a member's when a backup is
/// restored on it.
pub fn kits_in_hsm_of(
    records: &dyn Records,
    member: &crate::Member,
) -> Result<Vec<KitStatement>, StateReadError> {
    let statement = trust::decode::<MemberStatement>(&member.statement).ok();
    let Some(statement) = statement.filter(|_| !member.is_arbiter()) else { return Ok(Vec::new()) };
    let all = kits(records)?.into_iter().filter_map(|kit| trust::decode(&kit.statement).ok());
    Ok(all.filter(|kit: &KitStatement| kit.public == statement.enrolment).collect())
}

/// Returns the kits in the HSMs of all present and removed members, except that of `successor`.
/// After a restore or recovery, those HSMs count as lost.
pub fn kits_lost_in_succession(
    records: &dyn Records,
    successor: &crate::Member,
) -> Result<Vec<KitStatement>, StateReadError> {
    let kept = kits_in_hsm_of(records, successor)?;
    let mut lost = BTreeMap::new();
    for member in crate::view::members(records)? {
        lost.extend(kits_in_hsm_of(records, &member)?.into_iter().map(|kit| (kit.id, kit)));
    }
    Ok(lost.into_values().filter(|kit| kept.iter().all(|own| own.id != kit.id)).collect())
}

pub fn kit(records: &dyn Records, id: KitId) -> Result<Option<Kit>, StateReadError> {
    read(records, &at::kit(id))
}

/// Returns the copies of an epoch's KEK that are wrapped for recovery kits (offline keys for
/// disaster recovery), one per kit. This includes kits that have since been removed.
pub fn escrow(
    records: &dyn Records,
    epoch: Epoch,
) -> Result<BTreeMap<KitId, Vec<u8>>, StateReadError> {
    records
        .scan(&at::escrows(epoch), None, FULL_SCAN_LIMIT)?
        .iter()
        .map(|(record, bytes)| Ok((at::parse_escrow(record)?, parse(record, bytes)?)))
        .collect()
}

/// Returns every copy of an epoch's KEK for one kit. A KEK that was generated in format 8 or later
/// has two, either of which may be wrong.
pub fn escrow_copies(
    records: &dyn Records,
    epoch: Epoch,
    kit: KitId,
) -> Result<Vec<Vec<u8>>, StateReadError> {
    let keys = [at::escrow(epoch, kit), at::second_escrow(epoch, kit)];
    keys.iter().filter_map(|key| read(records, key).transpose()).collect()
}
