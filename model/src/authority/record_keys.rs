//! Storage keys of the CA records.

use crate::machine::tables;

pub(crate) fn authority() -> Vec<u8> {
    vec![tables::AUTHORITY]
}
pub(crate) fn next_authority() -> Vec<u8> {
    vec![tables::NEXT_AUTHORITY]
}
pub(crate) fn former_authority() -> Vec<u8> {
    vec![tables::FORMER_AUTHORITY]
}
