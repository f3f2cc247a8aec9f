//! The stored form of the access history.

use model_types::{Revision, Time};
use serde::{Deserialize, Serialize};

use crate::machine::tables::{self, record_key};
use crate::machine::{Principal, StateReadError};

/// How far back the access history reaches.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct HistoryStart {
    /// Nothing is known about earlier times.
    pub kept_from: Time,
    /// Every change since this time is known. After a restore it is later than `kept_from`, because
    /// the changes between the backup and the restore are lost.
    pub complete_from: Time,
}

/// One change to one record.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct HistoryEntry {
    pub(crate) at: Time,
    pub(crate) by: Principal,
    /// The record's encoded value before the change, or `None` if the change created it.
    pub(crate) before: Option<Vec<u8>>,
}

pub(super) fn start_key() -> Vec<u8> {
    vec![tables::HISTORY_START]
}

/// The prefix of the entries of all records whose storage key starts with `records`.
pub(super) fn entry_prefix(records: &[u8]) -> Vec<u8> {
    record_key(tables::HISTORY, &[records])
}

pub(super) fn entry_key(record: &[u8], revision: Revision) -> Vec<u8> {
    record_key(tables::HISTORY, &[record, &revision.0.to_be_bytes()])
}

/// The inverse of [`entry_key`].
pub(super) fn parse_entry_key(key: &[u8]) -> Result<(&[u8], u64), StateReadError> {
    let (record, revision) = key[1..].split_last_chunk().ok_or_else(|| tables::malformed(key))?;
    Ok((record, u64::from_be_bytes(*revision)))
}

/// Orders the entries for pruning. `log_size` is the size of the audit log after the change, and the
/// stored value is the time of the change.
pub(super) fn queue_key(log_size: u64, entry: &[u8]) -> Vec<u8> {
    record_key(tables::HISTORY_QUEUE, &[&log_size.to_be_bytes(), entry])
}

/// The inverse of [`queue_key`].
pub(super) fn parse_queue_key(key: &[u8]) -> Result<(u64, &[u8]), StateReadError> {
    let (log_size, entry) = key[1..].split_first_chunk().ok_or_else(|| tables::malformed(key))?;
    Ok((u64::from_be_bytes(*log_size), entry))
}
