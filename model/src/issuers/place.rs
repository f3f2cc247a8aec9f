//! The keys of records about issuers.

use model_types::Name;

use crate::machine::tables::{self, key_of};

pub(super) fn issuer(name: &Name) -> Vec<u8> {
    key_of(tables::ISSUER, &[name.as_bytes()])
}

/// The number of a part follows.
pub(super) fn parts(name: &Name) -> Vec<u8> {
    key_of(tables::ISSUER_PART, &[name.as_bytes(), &[0]])
}

pub(super) fn fetched(name: &Name) -> Vec<u8> {
    key_of(tables::ISSUER_FETCH, &[name.as_bytes()])
}
