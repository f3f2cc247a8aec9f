//! Storage keys of KEK epochs and of the index of key versions by epoch.

use model_types::{Epoch, KeyId, Version};

use crate::machine::StateReadError;
use crate::machine::tables::{self, parse_version_at, record_key};

pub(crate) fn epoch(epoch: Epoch) -> Vec<u8> {
    record_key(tables::EPOCH, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn under(epoch: Epoch, id: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::EPOCH_VERSION, &[&epoch.0.to_be_bytes(), &id.0, &version.0.to_be_bytes()])
}
pub(crate) fn all_under(epoch: Epoch) -> Vec<u8> {
    record_key(tables::EPOCH_VERSION, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn under_count(epoch: Epoch) -> Vec<u8> {
    record_key(tables::EPOCH_VERSION_COUNT, &[&epoch.0.to_be_bytes()])
}
/// Extracts the key id and version from a storage key of the index of versions by KEK epoch.
pub(crate) fn parse_under(record: &[u8]) -> Result<(KeyId, Version), StateReadError> {
    parse_version_at(record, 5)
}
pub(crate) fn wraps(epoch: Epoch) -> Vec<u8> {
    record_key(tables::WRAPS, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn retired(epoch: Epoch) -> Vec<u8> {
    record_key(tables::RETIRED, &[&epoch.0.to_be_bytes()])
}
