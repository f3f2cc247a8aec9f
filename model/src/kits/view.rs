//! Questions about recovery kits, asked of one view.

use std::collections::BTreeMap;

use model_types::{Epoch, KitId};

use super::place as at;
use super::state::Kit;
use crate::machine::records::{WHOLE, parse, read, table};
use crate::machine::{Broken, Records, tables};

/// The pinned recovery kits.
pub fn kits(records: &impl Records) -> Result<Vec<Kit>, Broken> {
    table(records, tables::KIT)
}

pub fn kit(records: &impl Records, id: KitId) -> Result<Option<Kit>, Broken> {
    read(records, &at::kit(id))
}

/// The KEK of an epoch as it was wrapped to kits, some of which may have been dropped since.
pub fn escrow(records: &impl Records, epoch: Epoch) -> Result<BTreeMap<KitId, Vec<u8>>, Broken> {
    records
        .scan(&at::escrows(epoch), None, WHOLE)?
        .iter()
        .map(|(record, bytes)| Ok((at::parse_escrow(record)?, parse(record, bytes)?)))
        .collect()
}
