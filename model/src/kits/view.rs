//! Read-only queries for recovery kits.

use std::collections::BTreeMap;

use model_types::{Epoch, KitId};

use super::record_keys as at;
use super::state::Kit;
use crate::machine::records::{WHOLE, parse, read, table};
use crate::machine::{Broken, Records, tables};

/// Returns all registered recovery kits.
pub fn kits(records: &impl Records) -> Result<Vec<Kit>, Broken> {
    table(records, tables::KIT)
}

pub fn kit(records: &impl Records, id: KitId) -> Result<Option<Kit>, Broken> {
    read(records, &at::kit(id))
}

/// Returns an epoch's KEK as wrapped for each recovery kit, including kits that were removed since.
pub fn escrow(records: &impl Records, epoch: Epoch) -> Result<BTreeMap<KitId, Vec<u8>>, Broken> {
    records
        .scan(&at::escrows(epoch), None, WHOLE)?
        .iter()
        .map(|(record, bytes)| Ok((at::parse_escrow(record)?, parse(record, bytes)?)))
        .collect()
}
