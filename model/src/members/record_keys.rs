//! Storage keys of member and operator records.

use model_types::NodeId;

use crate::machine::tables::{self, key_of};

pub(crate) fn member(id: NodeId) -> Vec<u8> {
    key_of(tables::MEMBER, &[&id.0.to_be_bytes()])
}
pub(crate) fn operators_link(number: u32) -> Vec<u8> {
    key_of(tables::OPERATORS, &[&number.to_be_bytes()])
}
