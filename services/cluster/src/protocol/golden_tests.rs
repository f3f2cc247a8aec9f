//! Pins the bytes of the messages that nodes exchange to join, monitor and leave a cluster.

use backup_store::messages::{ChainResponse, ChainStatus, DestinationStatus};
use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rpc::RpcResponse;
use super::{
    AddressCheck, Delegation, DrainResponse, JoinRequest, JoinResponse, MESSAGE_PREFIX,
    MemberRequest, MemberResponse, PeerRpc, RPC_PREFIX, encode_response,
};

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        trust::encode(value)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(trust::decode(bytes)?)
    }
}

#[test]
fn cluster_messages_match_the_golden_file() {
    let mut suite = Suite::<Postcard>::default();

    suite.bytes("member.prefix", &[MESSAGE_PREFIX]);
    suite.message::<MemberRequest>("member.request");
    suite.message::<MemberResponse>("member.response");

    suite.message::<JoinRequest>("join.request");
    suite.message::<JoinResponse>("join.response");
    // The receiver rebuilds these bytes to verify the sender's signature.
    suite.bytes("join.signed_delegation", &golden::sample::<Delegation>().to_sign());

    suite.bytes("rpc.prefix", &[RPC_PREFIX]);
    suite.message::<PeerRpc>("rpc.request");
    assert_eq!(golden::variant_count::<PeerRpc>(), 14, "add the response of the new request below");
    suite.message::<RpcResponse<DrainResponse>>("rpc.leave.response");
    suite.message::<RpcResponse<()>>("rpc.takeover.response");
    suite.message::<RpcResponse<Vec<String>>>("rpc.expected_members.response");
    suite.message::<RpcResponse<Vec<String>>>("rpc.warnings.response");
    suite.message::<RpcResponse<bool>>("rpc.settled.response");
    suite.message::<RpcResponse<AddressCheck>>("rpc.locate.response");
    suite.message::<RpcResponse<()>>("rpc.record_backup.response");
    suite.message::<RpcResponse<super::NodeFacts>>("rpc.facts.response");
    suite.message::<RpcResponse<()>>("rpc.record_purge.response");
    suite.message::<RpcResponse<AddressCheck>>("rpc.relay.response");
    suite.message::<RpcResponse<()>>("rpc.chain.response");
    suite.message::<RpcResponse<ChainStatus>>("rpc.chain_status.response");
    suite.message::<RpcResponse<Option<bool>>>("rpc.sees_chain.response");
    suite.message::<RpcResponse<bool>>("rpc.shares_chain.response");
    suite.message::<RpcResponse<DestinationStatus>>("rpc.destination.response");
    suite.message::<RpcResponse<Vec<bool>>>("rpc.check_rewrap.response");
    suite.message::<RpcResponse<()>>("rpc.suspend_token.response");
    suite.message::<RpcResponse<()>>("rpc.reject_share.response");
    suite.message::<RpcResponse<super::DigestReport>>("rpc.digests.response");

    // Messages carry operator-signed documents as opaque bytes, so the message samples do not test
    // their encoding. Check two document types here; the golden files of the `model` crate check
    // the others.
    suite.message::<trust::SettingsStatement>("statement.settings");
    suite.message::<trust::NamesStatement>("statement.names");

    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}

#[test]
fn a_chain_response_is_encoded_as_its_content() {
    let encode = |response: ChainResponse| encode_response(Ok(response));
    let status = golden::sample::<ChainStatus>();
    assert_eq!(encode(ChainResponse::Done), encode_response(Ok(())));
    assert_eq!(encode(ChainResponse::Status(status.clone())), encode_response(Ok(status)));
    assert_eq!(encode(ChainResponse::SeesChain(Some(true))), encode_response(Ok(Some(true))));
    assert_eq!(encode(ChainResponse::Shares(true)), encode_response(Ok(true)));
}
