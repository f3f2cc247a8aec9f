//! Storage keys of join tokens, join requests and admission grants.

use model_types::{NodeId, TokenId};

use crate::machine::tables::{self, record_key};

pub(crate) fn join_token(id: TokenId) -> Vec<u8> {
    record_key(tables::JOIN_TOKEN, &[&id.0])
}
pub(crate) fn join_request(node: NodeId) -> Vec<u8> {
    record_key(tables::JOIN, &[&node.0.to_be_bytes()])
}
pub(crate) fn enrolment(node: NodeId) -> Vec<u8> {
    record_key(tables::ENROLMENT, &[&node.0.to_be_bytes()])
}
pub(crate) fn grant(token: TokenId) -> Vec<u8> {
    record_key(tables::GRANT, &[&token.0])
}
