//! Storage keys of the records of restores and recoveries.

use model_types::Revision;

use crate::machine::tables::{self, record_key};

pub(crate) fn succession(at: Revision) -> Vec<u8> {
    record_key(tables::SUCCESSION, &[&at.0.to_be_bytes()])
}
