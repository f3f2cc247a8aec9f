//! Storage keys of the records of restores and recoveries.

use model_types::Revision;

use crate::machine::tables::{self, key_of};

pub(crate) fn succession(at: Revision) -> Vec<u8> {
    key_of(tables::SUCCESSION, &[&at.0.to_be_bytes()])
}
