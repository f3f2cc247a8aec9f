//! Storage keys of KEK epochs and of the index of key versions by epoch.

use model_types::{Epoch, KeyId, Version};

use crate::machine::Broken;
use crate::machine::tables::{self, key_of, version_of};

pub(crate) fn epoch(epoch: Epoch) -> Vec<u8> {
    key_of(tables::EPOCH, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn under(epoch: Epoch, id: KeyId, version: Version) -> Vec<u8> {
    key_of(tables::UNDER, &[&epoch.0.to_be_bytes(), &id.0, &version.0.to_be_bytes()])
}
pub(crate) fn all_under(epoch: Epoch) -> Vec<u8> {
    key_of(tables::UNDER, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn under_count(epoch: Epoch) -> Vec<u8> {
    key_of(tables::UNDER_COUNT, &[&epoch.0.to_be_bytes()])
}
/// Extracts the key id and version from a storage key of the index of versions by KEK epoch.
pub(crate) fn parse_under(record: &[u8]) -> Result<(KeyId, Version), Broken> {
    version_of(record, 5)
}
pub(crate) fn wraps(epoch: Epoch) -> Vec<u8> {
    key_of(tables::WRAPS, &[&epoch.0.to_be_bytes()])
}
pub(crate) fn retired(epoch: Epoch) -> Vec<u8> {
    key_of(tables::RETIRED, &[&epoch.0.to_be_bytes()])
}
