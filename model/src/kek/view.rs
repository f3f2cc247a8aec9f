//! Read-only queries for KEK epochs.

use model_types::{Epoch, KeyId, Revision, Version};

use super::record_keys as at;
use super::state::{KekEpoch, WrapCounts};
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn epoch(records: &dyn Records, epoch: Epoch) -> Result<Option<KekEpoch>, StateReadError> {
    read(records, &at::epoch(epoch))
}

pub fn epochs(records: &dyn Records) -> Result<Vec<KekEpoch>, StateReadError> {
    table(records, tables::EPOCH)
}

/// Returns the number of key versions that are wrapped under a KEK epoch.
pub fn count_under_epoch(records: &dyn Records, epoch: Epoch) -> Result<u64, StateReadError> {
    Ok(read(records, &at::under_count(epoch))?.unwrap_or(0))
}

/// Returns a page of the key versions that are wrapped under a KEK epoch.
pub fn versions_under_epoch(
    records: &dyn Records,
    epoch: Epoch,
    after: Option<(KeyId, Version)>,
    limit: usize,
) -> Result<Vec<(KeyId, Version)>, StateReadError> {
    let after = after.map(|(key, version)| at::under(epoch, key, version));
    let entries = records.scan(&at::all_under(epoch), after.as_deref(), limit)?;
    entries.iter().map(|(record, _)| at::parse_under(record)).collect()
}

/// Returns how many wrap operations were performed under a KEK epoch.
pub fn wraps(records: &dyn Records, epoch: Epoch) -> Result<WrapCounts, StateReadError> {
    Ok(read(records, &at::wraps(epoch))?.unwrap_or_default())
}

/// Returns the Raft log index at which a KEK epoch was retired, if it was recorded.
pub fn retired_at(records: &dyn Records, epoch: Epoch) -> Result<Option<Revision>, StateReadError> {
    read(records, &at::retired(epoch))
}
