//! Storage keys of the records about lost HSMs.

use model_types::{KeyId, NodeId, Version};

use crate::machine::StateReadError;
use crate::machine::tables::{self, parse_version_at, record_key};

pub(crate) fn exposure(node: NodeId) -> Vec<u8> {
    record_key(tables::EXPOSURE, &[&node.0.to_be_bytes()])
}
pub(crate) fn exposed(node: NodeId, id: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::EXPOSED, &[&node.0.to_be_bytes(), &id.0, &version.0.to_be_bytes()])
}
pub(crate) fn all_exposed(node: NodeId) -> Vec<u8> {
    record_key(tables::EXPOSED, &[&node.0.to_be_bytes()])
}
pub(crate) fn exposed_count(node: NodeId) -> Vec<u8> {
    record_key(tables::EXPOSED_COUNT, &[&node.0.to_be_bytes()])
}
/// Extracts the key id and version number from the storage key of a record that marks a key version
/// as exposed, meaning that a lost HSM could unwrap it.
pub(crate) fn parse_exposed(record: &[u8]) -> Result<(KeyId, Version), StateReadError> {
    parse_version_at(record, 9)
}
