//! Storage keys of join tokens, join requests and admission grants.

use model_types::{NodeId, TokenId};

use crate::machine::tables::{self, key_of};

pub(crate) fn join_token(id: TokenId) -> Vec<u8> {
    key_of(tables::JOIN_TOKEN, &[&id.0])
}
pub(crate) fn join_request(node: NodeId) -> Vec<u8> {
    key_of(tables::JOIN, &[&node.0.to_be_bytes()])
}
pub(crate) fn enrolment(node: NodeId) -> Vec<u8> {
    key_of(tables::ENROLMENT, &[&node.0.to_be_bytes()])
}
pub(crate) fn grant(token: TokenId) -> Vec<u8> {
    key_of(tables::GRANT, &[&token.0])
}
