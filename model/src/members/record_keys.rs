//! Storage keys of member and operator records.

use model_types::NodeId;

use crate::machine::tables::{self, record_key};

pub(crate) fn member(id: NodeId) -> Vec<u8> {
    record_key(tables::MEMBER, &[&id.0.to_be_bytes()])
}
pub(crate) fn operators_link(number: u32) -> Vec<u8> {
    record_key(tables::OPERATORS, &[&number.to_be_bytes()])
}

pub(crate) fn standby_progress() -> Vec<u8> {
    vec![tables::STANDBY_PROGRESS]
}

pub(crate) fn operator_names() -> Vec<u8> {
    vec![tables::OPERATOR_NAMES]
}
