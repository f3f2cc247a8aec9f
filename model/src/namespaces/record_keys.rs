//! Storage keys of namespace records.

use model_types::{Namespace, Scope};

use crate::machine::tables::{self, record_key, scope_part};

pub(super) fn namespace(name: &Namespace) -> Vec<u8> {
    record_key(tables::NAMESPACE, &[name.as_bytes()])
}

pub(super) fn counts(scope: &Scope) -> Vec<u8> {
    record_key(tables::COUNTS, &[&scope_part(scope)])
}

pub(super) fn key_count() -> Vec<u8> {
    vec![tables::KEY_COUNT]
}
