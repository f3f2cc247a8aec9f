//! Storage keys of the CA records.

use crate::machine::tables;

pub(crate) fn cluster_ca() -> Vec<u8> {
    vec![tables::AUTHORITY]
}
pub(crate) fn next_cluster_ca() -> Vec<u8> {
    vec![tables::NEXT_AUTHORITY]
}
pub(crate) fn former_cluster_ca() -> Vec<u8> {
    vec![tables::FORMER_AUTHORITY]
}
