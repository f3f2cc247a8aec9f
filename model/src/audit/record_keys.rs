//! Storage keys of the audit log's state records.

use merkle_log::Subtree;
use model_types::{NodeId, TokenId};

use crate::machine::tables::{self, record_key};

pub(crate) fn audit_head() -> Vec<u8> {
    vec![tables::AUDIT_HEAD]
}

pub(crate) fn audit_log() -> Vec<u8> {
    vec![tables::AUDIT_LOG]
}

pub(crate) fn cosigned() -> Vec<u8> {
    vec![tables::COSIGNED]
}

pub(crate) fn audit_settings() -> Vec<u8> {
    vec![tables::AUDIT_SETTINGS]
}

pub(crate) fn audit_subtree(subtree: Subtree) -> Vec<u8> {
    record_key(tables::AUDIT_SUBTREE, &[&subtree.level.to_be_bytes(), &subtree.index.to_be_bytes()])
}

pub(crate) fn audit_mark(segment: u64) -> Vec<u8> {
    record_key(tables::AUDIT_MARK, &[&segment.to_be_bytes()])
}

pub(crate) fn token_use(id: TokenId) -> Vec<u8> {
    record_key(tables::TOKEN_USE, &[&id.0])
}

pub(crate) fn tallied(node: NodeId) -> Vec<u8> {
    record_key(tables::TALLIED, &[&node.0.to_be_bytes()])
}
