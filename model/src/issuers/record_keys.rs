//! Storage keys of issuer records.

use model_types::Name;

use crate::machine::tables::{self, record_key};

pub(super) fn issuer(name: &Name) -> Vec<u8> {
    record_key(tables::ISSUER, &[name.as_bytes()])
}

/// Returns the storage key prefix of the chunks that hold a credential issuer's configuration and
/// public keys. A full storage key appends the chunk number.
pub(super) fn parts(name: &Name) -> Vec<u8> {
    record_key(tables::ISSUER_PART, &[name.as_bytes(), &[0]])
}

pub(super) fn fetched(name: &Name) -> Vec<u8> {
    record_key(tables::ISSUER_FETCH, &[name.as_bytes()])
}
