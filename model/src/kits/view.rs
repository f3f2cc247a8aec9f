//! Read-only queries for recovery kits.

use std::collections::BTreeMap;

use model_types::{Epoch, KitId};

use super::record_keys as at;
use super::state::Kit;
use crate::machine::records::{FULL_SCAN_LIMIT, parse, read, table};
use crate::machine::{Records, StateReadError, tables};

/// Returns all registered recovery kits.
pub fn kits(records: &dyn Records) -> Result<Vec<Kit>, StateReadError> {
    table(records, tables::KIT)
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
